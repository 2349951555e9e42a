/**
 * The KV service: Range, Put, DeleteRange, Txn and Compact. Write requests keep their encoded bytes, which go into the
 * Raft log unchanged.
 */
import type { Responses } from '#core/apply/applier.ts';
import { authorizeTxn } from '#core/apply/authorize.ts';
import { readOnlyTxn } from '#core/apply/kv.ts';
import { SingleKeyResponse } from '#core/apply/single-key-response.ts';
import type { Proposal } from '#core/apply/proposal.ts';
import { isCompactionMark, putCost, txnCost } from '#core/apply/quota-cost.ts';
import { RangeResponseJob } from '#core/apply/range-response-job.ts';
import { rangeResult, RangeResponseBuilder } from '#core/apply/range-response-builder.ts';
import { isSerializableTxn } from '#core/apply/txn-kind.ts';
import { validateDeleteRange, validatePut, validateRange, validateTxn } from '#core/apply/validate.ts';
import { assert } from '#core/base/assert.ts';
import { Code, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { AlarmType, encodeTxnResponse } from '#core/gen/rpc.ts';
import type { CompactionResponseInit, PutResponseInit, RangeRequest, TxnRequest } from '#core/gen/rpc.ts';
import { RangeSizeJob } from '#core/mvcc/range-size-job.ts';
import type { RangeTask } from '#core/mvcc/range-task.ts';
import type { Caller } from '../callers/caller.ts';
import type { Compactor } from '../state/compactor.ts';
import type { Server, ServerCore } from '../core.ts';
import { type MemoryPool, READ_BYTES_MAX } from '../callers/memory-pool.ts';
import type { PrefixQuotas, PuttingProposal } from '../usage/prefix-quotas.ts';
import { awaitGate, earlyOffloadKeys, readInWorker } from './worker-ranges.ts';
import { isChunkable, openChunkedRange, type ChunkedMessage } from './chunked-range.ts';
import { ReadAdmission, RESPONSE_TOO_LARGE } from './read-admission.ts';
import { LargeWrites } from './large-writes.ts';
import { MeasuredReads, type ReadDurations } from './measured-reads.ts';
import { rangeStream } from './range-stream.ts';
import { planRange, planTxn, valueBytesOf, type RangePlan, type ReadPlan } from './read-plan.ts';
import { SharedRanges, type OnBegun, type ReadRange } from './shared-ranges.ts';
import { TxnResponseJob, encodeTxnResult } from './txn-response-job.ts';
import { WriteMemory } from './write-memory.ts';

/** A larger txn of single keys is read like a range, so that the memory pool can delay or refuse it. */
const KEY_TXN_BYTES_MAX = 1024 ** 2;

/** RangeStream reads ahead of its client by at most this much, and by this share of what the lane has left. */
const READ_AHEAD_BYTES_MAX = 4 * 1024 ** 2;
const READ_AHEAD_SHARE = 1 / 32;

/** Attempts at kube-apiserver's compaction txn, because other writes may raise NOSPACE again before it applies. */
const MARK_ATTEMPTS = 5;

export type KvApiDeps = Pick<
  Server,
  | 'core'
  | 'alarms'
  | 'auth'
  | 'authenticator'
  | 'clock'
  | 'jobs'
  | 'limits'
  | 'logger'
  | 'rangeGate'
  | 'readers'
  | 'storage'
  | 'store'
> & {
  /** undefined if no prefix has a quota. */
  readonly quotas?: PrefixQuotas | undefined;
};

/** An encoded RangeResponse: all its segments, or their source. */
type RangeMessage = Uint8Array[] | ChunkedMessage;

export class KvApi {
  readonly admission: ReadAdmission;
  readonly #core: ServerCore;
  readonly #deps: KvApiDeps;
  readonly #compactor: Compactor;
  readonly #reads: MeasuredReads;
  readonly #pool: MemoryPool;
  readonly #shared: SharedRanges;
  readonly #largeWrites: LargeWrites;
  readonly #writeMemory: WriteMemory;
  readonly #singleKeyResponse = new SingleKeyResponse();

  constructor(deps: KvApiDeps, compactor: Compactor, pool: MemoryPool, durations?: ReadDurations) {
    this.#core = deps.core;
    this.#deps = deps;
    this.#reads = new MeasuredReads(deps.clock, durations);
    this.#compactor = compactor;
    this.admission = new ReadAdmission(deps.jobs, pool, deps.clock);
    this.#pool = pool;
    this.#largeWrites = new LargeWrites(pool, () => deps.core.requestDeadlineMs());
    this.#writeMemory = new WriteMemory(deps, pool);
    this.#shared = new SharedRanges(deps.store);
  }

  /**
   * A single-key read returns synchronously where possible. Its header is built in the same step, so that no write can
   * change the revision in between. A caller that `takesChunks` gets a huge range as a message that it must close.
   */
  range(caller: Caller, request: RangeRequest): Uint8Array[] | Promise<Uint8Array[]>;
  range(caller: Caller, request: RangeRequest, takesChunks: boolean): Uint8Array[] | Promise<RangeMessage>;
  range(caller: Caller, request: RangeRequest, takesChunks = false): RangeMessage | Promise<RangeMessage> {
    validateRange(request);
    const waiting = request.serializable ? undefined : this.#core.linearizable();
    if (waiting === undefined && request.rangeEnd.length === 0 && !this.#deps.auth.enabled) {
      return this.#reads.atOnce('Range', () => this.#execute(caller, this.#planRange(request)));
    }
    return this.#reads.run('Range', waiting, () =>
      this.#deps.auth.enabled
        ? this.#authorizedRange(caller, request, takesChunks)
        : this.#readRange(caller, this.#planRange(request), takesChunks),
    );
  }

  /** Yields the stream's encoded messages, each in segments. */
  rangeStream(caller: Caller, request: RangeRequest): AsyncGenerator<Uint8Array[]> {
    return rangeStream({ server: this.#deps, admission: this.admission, pool: this.#pool }, caller, request);
  }

  get measuredReads(): Pick<MeasuredReads, 'pending' | 'takeLongestMs'> {
    return this.#reads;
  }

  /** Above this backlog, RangeStream waits before it reads the next chunk. */
  get readAheadBytes(): number {
    const { limitBytes, usedBytes } = this.#pool.reads;
    return Math.min(
      Math.max(0, limitBytes - usedBytes, this.#pool.spareBytes) * READ_AHEAD_SHARE,
      READ_AHEAD_BYTES_MAX,
    );
  }

  put(caller: Caller, put: Proposal<'put'>): Promise<PutResponseInit> {
    return this.#largeWrites.run(caller, () => this.#put(caller, put));
  }

  #put(caller: Caller, put: Proposal<'put'>): Promise<PutResponseInit> {
    const cost = putCost(put.request);
    this.#requireSpaceEarly(cost);
    validatePut(put.request);
    return this.#writeMemory.run(caller, put, () => {
      const propose = (): Promise<PutResponseInit> => this.#core.propose(caller, put);
      return this.#withinQuotas(caller, put, cost, propose);
    });
  }

  deleteRange(caller: Caller, deletion: Proposal<'deleteRange'>): Promise<Responses['deleteRange']> {
    validateDeleteRange(deletion.request);
    return this.#writeMemory.run(caller, deletion, (memory) => this.#core.propose(caller, deletion, memory));
  }

  /** For txns that write. Read-only txns use readTxn(). */
  txn(caller: Caller, txn: Proposal<'txn'>): Promise<Responses['txn']> {
    return this.#largeWrites.run(caller, () => this.#txn(caller, txn));
  }

  #txn(caller: Caller, txn: Proposal<'txn'>): Promise<Responses['txn']> {
    const { request } = txn;
    const cost = txnCost(request);
    const isMark = cost > 0 && this.#deps.limits.autoDisarm && isCompactionMark(request);
    if (cost > 0 && !isMark) this.#requireSpaceEarly(cost);
    validateTxn(request, this.#deps.limits.txnOpsMax);
    return this.#writeMemory.run(caller, txn, (memory) => {
      const propose = (): Promise<Responses['txn']> => this.#core.propose(caller, txn, memory);
      if (isMark && this.#isShortOfSpace()) return this.#proposeMark(propose);
      return isMark || cost === 0 ? propose() : this.#withinQuotas(caller, txn, cost, propose);
    });
  }

  /**
   * Proposes the txn that kube-apiserver writes before it compacts (see isCompactionMark), despite NOSPACE. No member,
   * quorate or etcd, applies a put under the alarm, so the alarm is first cleared through the log. Other writes may
   * raise it again before the txn, which then has no effect and is retried.
   */
  async #proposeMark(propose: () => Promise<Responses['txn']>): Promise<Responses['txn']> {
    for (let attempt = 1; ; attempt++) {
      const cleared: bigint[] = [];
      for (const { memberID } of this.#deps.alarms.list(AlarmType.NOSPACE)) {
        if (await this.#core.clearNoSpaceAlarm(memberID)) cleared.push(memberID);
      }
      try {
        return await propose();
      } catch (error) {
        if (attempt === MARK_ATTEMPTS || !isNoSpace(error)) throw error;
      } finally {
        // Restore the alarms: each member clears its own once it has space. If this fails, the next write that does not
        // fit raises one.
        for (const memberID of cleared) await this.#core.raiseNoSpaceAlarm(memberID).catch(() => {});
      }
    }
  }

  #isShortOfSpace(): boolean {
    return this.#deps.alarms.isActive(AlarmType.NOSPACE);
  }

  /** For txns that satisfy isReadOnlyTxn. Returns the encoded response in segments. */
  readTxn(caller: Caller, request: TxnRequest): Uint8Array[] | Promise<Uint8Array[]> {
    validateTxn(request, this.#deps.limits.txnOpsMax);
    const waiting = isSerializableTxn(request) ? undefined : this.#core.linearizable();
    return this.#reads.run('ReadonlyTxn', waiting, () =>
      this.#deps.auth.enabled ? this.#authorizedTxn(caller, request) : this.#execute(caller, planTxn(request)),
    );
  }

  /** With `physical`, resolves only once the old revisions are deleted and the deletion is on disk. */
  async compact(caller: Caller, compaction: Proposal<'compaction'>): Promise<CompactionResponseInit> {
    await this.#deps.authenticator.requireAdmin(caller);
    const response = await this.#core.propose(caller, compaction);
    if (compaction.request.physical) await this.#compactor.whenDone();
    return response;
  }

  async #authorizedRange(caller: Caller, request: RangeRequest, takesChunks: boolean): Promise<RangeMessage> {
    const { authenticator } = this.#deps;
    const { who, parts } = await authenticator.permitRange(caller, request);
    const response = await this.#readRange(caller, this.#planRange(request, parts), takesChunks);
    try {
      authenticator.checkFresh(who);
    } catch (error) {
      if (!Array.isArray(response)) response.close();
      throw error;
    }
    return response;
  }

  #readRange(caller: Caller, plan: RangePlan, takesChunks: boolean): RangeMessage | Promise<RangeMessage> {
    const isShort = plan.kind === 'key' || plan.kind === 'shortRange';
    const waiting = isShort ? undefined : awaitGate(this.#deps, caller, plan.request);
    return waiting?.then(() => this.#readNow(caller, plan, takesChunks)) ?? this.#readNow(caller, plan, takesChunks);
  }

  #readNow(caller: Caller, plan: RangePlan, takesChunks: boolean): RangeMessage | Promise<RangeMessage> {
    if (!takesChunks || !isChunkable(plan.request)) return this.#execute(caller, plan);
    return Promise.resolve(this.#execute(caller, { ...plan, mayChunk: true })).catch((error: unknown) => {
      if (error !== RESPONSE_TOO_LARGE) throw error;
      return this.#readInChunks(caller, plan);
    });
  }

  async #readInChunks(caller: Caller, { request, permitted }: RangePlan): Promise<ChunkedMessage> {
    const deps = { ...this.#deps, compactor: this.#compactor };
    const message = await this.admission.inSlot(caller, () => openChunkedRange(deps, caller, request, permitted));
    const { length, chunkBytesMax } = message;
    return {
      length,
      chunkBytesMax,
      next: () => this.admission.withPermit(caller, chunkBytesMax, () => message.next(), true),
      onEnded: (callback) => message.onEnded(callback),
      close: () => message.close(),
    };
  }

  async #authorizedTxn(caller: Caller, request: TxnRequest): Promise<Uint8Array[]> {
    const { auth, authenticator, store } = this.#deps;
    const who = await authenticator.permitRead(caller, (_, user) => authorizeTxn(auth, store, user, request));
    const response = await this.#execute(caller, planTxn(request));
    authenticator.checkFresh(who);
    return response;
  }

  #planRange(request: RangeRequest, permitted?: RangePlan['permitted']): RangePlan {
    const earlyKeys = request.rangeEnd.length > 0 ? earlyOffloadKeys(this.#deps, this.admission) : Infinity;
    return planRange(this.#deps, request, permitted, earlyKeys);
  }

  /** Returns the encoded response in segments. A read that takes several slices sees one revision throughout. */
  #execute(caller: Caller, plan: ReadPlan): Uint8Array[] | Promise<Uint8Array[]> {
    const { store } = this.#deps;
    switch (plan.kind) {
      case 'key':
      case 'keyTxn': {
        // A crowd's responses would otherwise all be built and dropped in one event-loop iteration.
        const bytes = this.#pool.reads.wantedBytes > 0 ? Math.min(valueBytesOf(store, plan), READ_BYTES_MAX) : 0;
        if (this.admission.mustWait(caller, bytes)) return this.#readKeysLater(caller, plan, bytes);
        const response = this.#readKeys(plan);
        if (response === undefined) return this.#readInSlices(caller, plan);
        if (this.admission.admit(caller, response.length)) return [response];
        return this.#readKeysLater(caller, plan, response.length);
      }
      case 'shortRange':
        return this.#rangeResponse(this.#scanInSlices(caller, plan));
      case 'longRange':
        return this.#rangeResponse(this.#scanOffThread(caller, plan));
      case 'sharedRange':
        return this.#rangeResponse(
          this.#shared.read(
            caller,
            plan.request,
            (all, onBegun) => this.#scanOffThread(all, plan, onBegun),
            plan.mayChunk,
          ),
        );
      case 'rangeTxn':
        return this.admission
          .run(caller, () => new TxnResponseJob(store, plan.request))
          .then((result) => encodeTxnResult(result, this.#core.header(result.revision)));
    }
  }

  /** For a txn of single keys that has turned out to be large. */
  #readInSlices(caller: Caller, plan: ReadPlan): Uint8Array[] | Promise<Uint8Array[]> {
    assert(plan.kind === 'keyTxn', 'only a txn can be too large');
    this.#pool.noteGarbage(KEY_TXN_BYTES_MAX);
    return this.#execute(caller, { ...plan, kind: 'rangeTxn' });
  }

  /** Returns undefined for a txn that exceeds KEY_TXN_BYTES_MAX. */
  #readKeys(plan: ReadPlan): Uint8Array | undefined {
    const { store } = this.#deps;
    if (!('permitted' in plan)) {
      const read = readOnlyTxn(store, plan.request, KEY_TXN_BYTES_MAX);
      return read && encodeTxnResponse(this.#core.withHeader(read));
    }
    const response = this.#singleKeyResponse;
    response.begin(this.#core.header(store.currentRev));
    return response.finish(store.range(plan.request, response));
  }

  /** A method of its own, so that the closure cannot retain the dropped response. */
  async #readKeysLater(caller: Caller, plan: ReadPlan, bytes: number): Promise<Uint8Array[]> {
    const response = await this.admission.withPermit(caller, bytes, () => this.#readKeys(plan));
    return response === undefined ? this.#readInSlices(caller, plan) : [response];
  }

  async #rangeResponse(scan: Promise<ReadRange>): Promise<Uint8Array[]> {
    const { segments, count, more, revision } = await scan;
    return rangeResult(this.#core.header(revision), segments, count, more);
  }

  /** Falls back to this thread if no reader thread can take the range. */
  async #scanOffThread(caller: Caller, plan: RangePlan, onBegun?: OnBegun): Promise<ReadRange> {
    const { store, readers } = this.#deps;
    let revision = 0;
    const makeTask = (): RangeTask | undefined => {
      revision = store.currentRev;
      onBegun?.(revision);
      return store.offloadRange(plan.request, plan.permitted);
    };
    const response = readers && (await readInWorker(this.#deps, this.admission, caller, makeTask, plan.mayChunk));
    return response === undefined ? this.#scanInSlices(caller, plan, onBegun) : { ...response, revision };
  }

  async #scanInSlices(
    caller: Caller,
    { request, permitted, mayChunk }: RangePlan,
    onBegun?: OnBegun,
  ): Promise<ReadRange> {
    const { store } = this.#deps;
    const { builder, ...read } = await this.admission.run(
      caller,
      () => {
        onBegun?.(store.currentRev);
        return new RangeResponseJob(new RangeResponseBuilder(), (taker) => store.rangeJob(request, taker, permitted));
      },
      mayChunk,
      permitted === undefined && isChunkable(request)
        ? (bounds) => new RangeSizeJob(store, request, bounds)
        : undefined,
    );
    return { segments: builder.finish(), ...read };
  }

  /** With prefix quotas, the space is checked after them, so that a request that they reject raises no alarm. */
  #requireSpaceEarly(costBytes: number): void {
    if (this.#deps.quotas === undefined || this.#isShortOfSpace()) this.#requireSpace(costBytes);
  }

  #withinQuotas<T>(caller: Caller, write: PuttingProposal, costBytes: number, propose: () => Promise<T>): Promise<T> {
    const { quotas } = this.#deps;
    if (quotas === undefined) return propose();
    return quotas.admit(caller, write, () => {
      this.#requireSpace(costBytes);
      return propose();
    });
  }

  #requireSpace(costBytes: number): void {
    if (this.#isShortOfSpace()) throw etcdError('NoSpace');
    if (this.#core.hasRoom(costBytes)) return;
    // Reject without waiting for the alarm, which blocks further writes on every member.
    void this.#core.raiseNoSpace();
    throw etcdError('NoSpace');
  }
}

function isNoSpace(error: unknown): boolean {
  return error instanceof EtcdError && error.code === Code.ResourceExhausted;
}
