/** Issues puts, deletes, transactions, ranges and compactions, and checks each against the model. */
import { fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { decodeKeyValue } from '#core/gen/mvccpb.ts';
import {
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeRangeStreamResponse,
  decodeTxnRequest,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeRangeRequest,
  encodeRangeResponse,
  type RangeResponse,
} from '#core/gen/rpc.ts';
import { KVService } from '#core/gen/services.ts';
import { DELAY_MS_MAX } from '#server/state/revision-holds.ts';
import type { RegisterOperation } from '../../support/linearizable.ts';
import {
  rangeResponseText,
  ofCompaction,
  ofDelete,
  ofPut,
  ofRange,
  ofTxn,
  rangeText,
  revisionOf,
} from '../model/responses.ts';
import { withTag } from '../model/tags.ts';
import type { Action, PutAction, RangeAction, TxnAction } from '../plan.ts';
import { CHUNKED_RANGE_PATH } from '../world/chunked-reads.ts';
import { require } from '../world/violation.ts';
import type { Called, Caller, Window } from './caller.ts';
import { timeoutsOf } from './timeouts.ts';
import {
  deleteRequest,
  fillRequest,
  isReadOnly,
  type LeaseOfSlot,
  putRequest,
  swapRequest,
  txnRequest,
  valueOf,
} from './requests.ts';

/** Registers are keys whose histories are checked for linearizability. They have no leases and no range deletes. */
export function isRegister(key: string): boolean {
  return key.startsWith('r');
}

/** By key. */
export type Registers = Map<string, RegisterOperation[]>;

const { Put, DeleteRange, Txn, Range, RangeStream, Compact } = KVService.methods;
const COMPACTED = etcdError('Compacted').message;
const FUTURE = etcdError('FutureRev').message;

export class KvClient {
  readonly #caller: Caller;
  readonly #nextTag: () => number;
  readonly #leaseOf: LeaseOfSlot;
  readonly #registers: Registers;

  constructor(caller: Caller, nextTag: () => number, leaseOf: LeaseOfSlot, registers: Registers) {
    this.#caller = caller;
    this.#nextTag = nextTag;
    this.#leaseOf = leaseOf;
    this.#registers = registers;
  }

  /** Returns whether a response arrived that was not a temporary error. */
  async put(action: PutAction): Promise<boolean> {
    const tag = this.#nextTag();
    const called = await this.#logged(Put.path, putRequest(action, tag, this.#leaseOf), tag, (bytes) => {
      const response = decodePutResponse(bytes);
      this.#caller.world.observe(response.header);
      return ofPut(response);
    });
    if (action.ignoreValue !== true) this.#wrote(called, action.key, toBinaryString(valueOf(tag, 0, action.bytes)));
    return called.outcome.kind === 'reply';
  }

  async delete(action: Extract<Action, { kind: 'delete' }>): Promise<void> {
    const tag = this.#nextTag();
    const called = await this.#logged(DeleteRange.path, deleteRequest(action, tag), tag, (bytes) => {
      const response = decodeDeleteRangeResponse(bytes);
      this.#caller.world.observe(response.header);
      return ofDelete(response);
    });
    if (action.end === undefined) this.#wrote(called, action.key, undefined);
  }

  async txn(action: TxnAction): Promise<void> {
    const tag = this.#nextTag();
    const request = txnRequest(action, tag, this.#leaseOf);
    if (isReadOnly(action)) return this.#readTxn(request);
    await this.#logged(Txn.path, request, tag, (bytes) => this.#txnText(bytes));
  }

  async fill(from: number, count: number): Promise<void> {
    const tag = this.#nextTag();
    await this.#logged(Txn.path, fillRequest(from, count, tag), tag, (bytes) => this.#txnText(bytes));
  }

  /** Sends any transaction. Returns undefined if there is no response. */
  async transact(request: Uint8Array, tag: number): Promise<Uint8Array | undefined> {
    const { outcome } = await this.#logged(Txn.path, request, tag, (bytes) => this.#txnText(bytes));
    return outcome.kind === 'reply' ? outcome.bytes : undefined;
  }

  async #readTxn(request: Uint8Array): Promise<void> {
    const { world, name } = this.#caller;
    const { reference } = world.log;
    const { outcome, window } = await this.#caller.call(Txn.path, request);
    if (outcome.kind === 'error') {
      const { error } = outcome;
      require(this.#caller.isTemporary(error), 'wrong response', () => `read-only txn got "${error.message}"`);
    }
    if (outcome.kind !== 'reply') return;
    const response = decodeTxnResponse(outcome.bytes);
    const revision = revisionOf(response);
    const actual = this.#txnText(outcome.bytes);
    world.line(`${name} gets ${actual}`);
    const latest = reference.revisionAt(window.respondedIndex);
    const decoded = decodeTxnRequest(request);
    // A transaction without operations is served locally, as in etcd.
    const isLocal = decoded.success.length + decoded.failure.length === 0 && this.#caller.isCluster;
    const earliest = isLocal ? 0 : window.seenRevision;
    const isFresh = revision >= earliest && revision <= latest;
    require(isFresh, 'stale read', () => `${actual}, not between ${earliest} and ${latest}`);
    const expected = reference.readTxn(decoded, revision);
    require(actual === expected, 'wrong response', () => `read-only txn got "${actual}", should be "${expected}"`);
  }

  async compact(back: number, physical: boolean): Promise<void> {
    const tag = this.#nextTag();
    // Avoids revision 0. A compaction at 0 is accepted once, and its hash is then returned for the current revision, as
    // in etcd.
    const revision = Math.max(1, this.#caller.world.seenRevision - back);
    const request = withTag(encodeCompactionRequest({ revision, physical }), tag);
    await this.#logged(Compact.path, request, tag, (bytes) => {
      const response = decodeCompactionResponse(bytes);
      this.#caller.world.observe(response.header);
      return ofCompaction(response);
    });
  }

  async range(action: RangeAction): Promise<RangeResponse | undefined> {
    const { world } = this.#caller;
    const { key, end = '', back, limit = 0, keysOnly = false, countOnly = false, serializable = false } = action;
    const revision = back === undefined ? 0 : Math.max(1, world.seenRevision - back);
    const request = encodeRangeRequest({
      key: fromBinaryString(key),
      rangeEnd: fromBinaryString(end),
      revision,
      limit,
      keysOnly,
      countOnly,
      serializable,
    });
    const path = action.chunked === true ? CHUNKED_RANGE_PATH : Range.path;
    const called = await (action.stream === true ? this.#rangeStream(request) : this.#caller.call(path, request));
    const { outcome, window } = called;
    if (outcome.kind === 'error') this.#judgeRefusedRange(action, outcome.error.message, called, revision);
    if (outcome.kind !== 'reply') return undefined;
    const response = decodeRangeResponse(outcome.bytes);
    world.observe(response.header);
    this.#judgeRange(action, response, window, revision);
    const isPlain = revision === 0 && end === '' && !keysOnly && !countOnly && !serializable;
    if (isPlain && isRegister(key))
      this.#note(key, { ...times(called, world.nowMs), kind: 'read', value: valueIn(response) });
    return response;
  }

  /** Merges the chunks of a RangeStream into one response. */
  #rangeStream(request: Uint8Array): Promise<Called> {
    const chunks: RangeResponse[] = [];
    return this.#caller.gather(
      RangeStream.path,
      request,
      (bytes) => void chunks.push(decodeRangeStreamResponse(bytes).rangeResponse as RangeResponse),
      () => {
        const last = chunks.at(-1);
        require(last?.header !== undefined, 'wrong response', () => `${chunks.length} chunks, and no header`);
        if (chunks.length > 1) this.#caller.world.marks.hit('rangeInChunks');
        return encodeRangeResponse({ ...last, kvs: chunks.flatMap(({ kvs }) => kvs) });
      },
    );
  }

  async swap(key: string): Promise<void> {
    const read = await this.range({ kind: 'range', key });
    if (read === undefined) return;
    const [encoded] = read.kvs;
    const modRevision = encoded === undefined ? 0 : decodeKeyValue(encoded).modRevision;
    const tag = this.#nextTag();
    let done: boolean | undefined;
    const called = await this.#logged(Txn.path, swapRequest(key, modRevision, tag), tag, (bytes) => {
      done = decodeTxnResponse(bytes).succeeded;
      return this.#txnText(bytes);
    });
    if (!isRegister(key) || called.outcome.kind === 'refused') return;
    const to = toBinaryString(valueOf(tag, 0));
    // Values are unique, so that a value stands for its revision.
    this.#note(key, { ...times(called, this.#caller.world.nowMs), kind: 'swap', from: valueIn(read), to, done });
  }

  #txnText(bytes: Uint8Array): string {
    const response = decodeTxnResponse(bytes);
    this.#caller.world.observe(response.header);
    return ofTxn(response);
  }

  async #logged(path: string, request: Uint8Array, tag: number, text: (reply: Uint8Array) => string): Promise<Called> {
    const { world, name } = this.#caller;
    world.log.invoked(tag, request);
    world.line(`${name} asks #${tag} ${path.slice(path.lastIndexOf('/') + 1)}`);
    const called = await this.#caller.call(path, request, timeoutsOf(world.plan, tag));
    const { outcome } = called;
    const responseText = outcome.kind === 'reply' ? text(outcome.bytes) : undefined;
    const said = outcome.kind === 'error' ? outcome.error.message : (responseText ?? outcome.kind);
    world.line(`${name} gets #${tag} ${said}`);
    this.#caller.judgeLogged(tag, called, responseText);
    return called;
  }

  #judgeRange(action: RangeAction, response: RangeResponse, window: Window, revision: number): void {
    const { world } = this.#caller;
    const { reference } = world.log;
    const { key, end = '', limit = 0, keysOnly = false, countOnly = false, serializable = false } = action;
    const headerRev = revisionOf(response);
    const latest = reference.revisionAt(window.respondedIndex);
    const mayBeOld = serializable && this.#caller.isCluster;
    const earliest = mayBeOld ? 0 : window.seenRevision;
    require(headerRev >= earliest && headerRev <= latest, 'stale read', () => {
      return `${key} read at ${headerRev}, not between ${earliest} and ${latest}`;
    });
    const at = revision === 0 ? headerRev : revision;
    if (revision > 0) world.marks.hit('pastRead');
    const compactRev = mayBeOld ? -1 : reference.compactRevAt(window.invokedIndex);
    require(at <= headerRev && at >= compactRev, 'wrong response', () => {
      return `${key} read at ${at}, current ${headerRev}, compacted ${compactRev}`;
    });
    const found = rangeResponseText(reference.store.range(key, end, at), { limit, keysOnly, countOnly });
    const expected = rangeText(headerRev, found);
    const actual = ofRange(response);
    require(actual === expected, 'wrong response', () => `range of ${key} got "${actual}", should be "${expected}"`);
  }

  #judgeRefusedRange(action: RangeAction, message: string, { outcome, window }: Called, revision: number): void {
    const { world } = this.#caller;
    require(action.mustNotTimeOut !== true || !message.includes('timed out'), 'read hangs', () => message);
    if (outcome.kind !== 'error' || this.#caller.isTemporary(outcome.error)) return;
    if (action.chunked === true && this.#isEnding(message, window)) return;
    const isCompacted = message === COMPACTED && revision < world.log.reference.compactRevAt(window.respondedIndex);
    const mayBeOld = action.serializable === true && this.#caller.isCluster;
    const isFuture = message === FUTURE && revision > (mayBeOld ? 0 : window.seenRevision);
    if (isCompacted) world.marks.hit('pastReadCompacted');
    if (isFuture) world.marks.hit('futureRead');
    require(isCompacted || isFuture, 'wrong response', () => `range at revision ${revision} got "${message}"`);
  }

  /** Whether a member has ended a chunked read for a reason that can hold in this run. */
  #isEnding(message: string, { invokedMs }: Window): boolean {
    const { world, isCluster } = this.#caller;
    if (message.includes('installing a snapshot') && isCluster) world.marks.hit('readEndedBySnapshot');
    else if (message.includes('space is short') && world.plan.knobs.quotaBytes > 0)
      world.marks.hit('readEndedForSpace');
    else return message.includes('for too long') && world.nowMs - invokedMs >= DELAY_MS_MAX;
    return true;
  }

  #wrote(called: Called, key: string, value: string | undefined): void {
    const { outcome } = called;
    if (!isRegister(key) || outcome.kind === 'refused') return;
    if (outcome.kind === 'error' && !this.#caller.isTemporary(outcome.error)) return;
    this.#note(key, { ...times(called, this.#caller.world.nowMs), kind: 'write', value });
  }

  #note(key: string, operation: RegisterOperation): void {
    const history = this.#registers.get(key);
    if (history === undefined) this.#registers.set(key, [operation]);
    else history.push(operation);
  }
}

function times({ outcome, window }: Called, nowMs: number): { callMs: number; returnMs: number } {
  return { callMs: window.invokedMs, returnMs: outcome.kind === 'reply' ? nowMs : Infinity };
}

function valueIn({ kvs: [encoded] }: RangeResponse): string | undefined {
  return encoded === undefined ? undefined : toBinaryString(decodeKeyValue(encoded).value);
}
