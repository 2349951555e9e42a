/**
 * Single writes over more values than a member has memory. etcd and earlier releases are killed by them, so no control
 * can expose a needless refusal. These loads therefore judge each outcome themselves, against docs/limits.md.
 */
import { decodeEvent } from '#core/gen/mvccpb.ts';
import {
  CompareResult,
  CompareTarget,
  decodeLeaseGrantResponse,
  decodeRangeResponse,
  decodeWatchResponse,
  encodeDeleteRangeRequest,
  encodeLeaseGrantRequest,
  encodeLeaseKeepAliveRequest,
  encodeLeaseRevokeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
  SortOrder,
  SortTarget,
  type RequestOpInit,
  type TxnRequestInit,
} from '#core/gen/rpc.ts';
import { LeaseService } from '#core/gen/services.ts';
import { pick } from '../../support/pick.ts';
import {
  DELETE,
  insist,
  inTurn,
  type Load,
  type LoadContext,
  PUT,
  RANGE,
  rangeOf,
  TXN,
  VALUE,
  WATCH,
} from './calls.ts';
import { frame, type GrpcConnection, OK } from './clients.ts';
import { MIB, RECOVERY_MS } from './cluster.ts';

/** Shares of the memory. A member must serve the first whatever else it does, and the second if it has no other load. */
const ASSURED = 1 / 9;
const ALONE = 1 / 5;
/** Near the largest response, where either outcome is right. */
const EDGE = 0.28;
const HUGE = 1.2;
/** The clients hold each response whole. */
const BYTES_MAX = 400e6;
const TXN_OPS_MAX = 128;
const LEASE_SECONDS = 20;

const NOT_APPLIED = /the write was not applied.*does not fit/;
const APPLIED = /the write was applied at revision \d+.*does not fit/;
const CANCELLED = 'cancelled as compacted';

interface Values {
  readonly prefix: string;
  readonly count: number;
  readonly valueBytes: number;
}

interface Listing {
  readonly count: number;
  readonly revision: number;
}

class Writer {
  readonly #context: LoadContext;
  #connection: GrpcConnection;

  constructor(context: LoadContext) {
    this.#context = context;
    this.#connection = context.connect();
  }

  /** The number of values that take this share of the memory. */
  countOf(share: number, valueBytes: number): number {
    return Math.floor(Math.min(share * this.#context.memoryMib * MIB, BYTES_MAX) / valueBytes);
  }

  /** A member applies up to 512 keys in one step, and more in slices. The two sizes reach both. */
  async fill(
    share: number,
    lease = 0n,
    valueBytes: number = pick(this.#context.random, [100_000, 1e6]),
  ): Promise<Values> {
    const values = { prefix: `huge/${share}/`, count: this.countOf(share, valueBytes), valueBytes };
    await inTurn(values.count, 4, (at) => {
      const request = frame(encodePutRequest({ key: keyOf(values, at), value: VALUE.subarray(0, valueBytes), lease }));
      return insist(this.#context, () => this.#connection.call(PUT, request));
    });
    return values;
  }

  async call<T>(path: string, request: Uint8Array, decode: (message: Uint8Array) => T): Promise<T> {
    const responses: T[] = [];
    const onMessage = (message: Buffer): undefined => void responses.push(decode(message));
    await insist(this.#context, () => this.#connection.call(path, frame(request), { onMessage }));
    return responses.at(-1) as T;
  }

  list(prefix: string): Promise<Listing> {
    return this.call(RANGE, encodeRangeRequest({ ...rangeOf(prefix), countOnly: true }), (message) => {
      const { count, header } = decodeRangeResponse(message);
      return { count, revision: header?.revision ?? 0 };
    });
  }

  /** Returns whether the member reports the write as applied. It needs `bytes`, and must be served up to `share`. */
  async write(what: string, path: string, request: Uint8Array, bytes: number, share: number): Promise<boolean> {
    const status = await this.#connection.call(path, frame(request));
    this.#judge(what, status, NOT_APPLIED.test(status) || APPLIED.test(status), bytes, share);
    return !NOT_APPLIED.test(status);
  }

  /** Resolves once a watcher has all deletions in one response, or is cancelled where it can watch again. */
  async watch({ prefix, count, valueBytes }: Values, after: Listing, prevKv: boolean, end = '~'): Promise<void> {
    const range = { key: Buffer.from(prefix), rangeEnd: Buffer.from(prefix + end) };
    const createRequest = { ...range, prevKv, startRevision: after.revision + 1 };
    const onMessage = (message: Buffer): string | undefined => {
      const response = decodeWatchResponse(message);
      if (response.canceled) return response.compactRevision > after.revision + 1 ? CANCELLED : 'cancelled';
      if (response.events.length === 0) return undefined;
      const complete = response.events.filter(
        (event) => !prevKv || (decodeEvent(event).prevKv?.length ?? 0) > valueBytes,
      );
      return complete.length === count ? OK : `${complete.length} of ${count} events`;
    };
    const options = { isOpen: true, deadlineMs: RECOVERY_MS, onMessage };
    const status = await this.#context.connect().call(WATCH, frame(encodeWatchRequest({ createRequest })), options);
    this.#judge('a watch', status, status === CANCELLED, prevKv ? count * valueBytes : 0, ASSURED);
  }

  /** The ranges differ, so that the watchers share no response. */
  async watchAll(values: Values, after: Listing): Promise<void> {
    const previous = ['~', '~~', '~~~'].map((end) => this.watch(values, after, true, end));
    await Promise.all([...previous, this.watch(values, after, false)]);
  }

  async expectCount(prefix: string, expected: number): Promise<void> {
    const { count } = await this.list(prefix);
    if (count !== expected) throw new Error(`${prefix} has ${count} keys instead of ${expected}`);
  }

  async crashAfter(write: () => Promise<unknown>): Promise<void> {
    await this.#context.crashAfter(write);
    this.#connection = this.#context.connect();
  }

  #judge(what: string, status: string, isTooLarge: boolean, bytes: number, share: number): void {
    const { memoryMib, note, record } = this.#context;
    const subject = `${what} over ${Math.round(bytes / MIB)} MiB`;
    note(`${subject}: ${status}`);
    if (status === OK) record(status);
    else if (!isTooLarge) throw new Error(`${subject} fails: ${status}`);
    else if (bytes <= share * memoryMib * MIB) throw new Error(`${subject} is refused needlessly: ${status}`);
  }
}

function keyOf({ prefix }: Values, at: number): Buffer {
  return Buffer.from(prefix + String(at).padStart(6, '0'));
}

/** An operator deletes prefixes with `--prev-kv`, and without it where that is refused. API servers watch them. */
async function hugeDeletes(context: LoadContext): Promise<void> {
  const writer = new Writer(context);
  for (const share of [ASSURED, EDGE, HUGE]) {
    const values = await writer.fill(share);
    const { prefix, count, valueBytes } = values;
    const before = await writer.list(prefix);
    const deletion = (prevKv: boolean): Uint8Array => encodeDeleteRangeRequest({ ...rangeOf(prefix), prevKv });
    const remove = async (): Promise<void> => {
      if (await writer.write('a delete with prev_kv', DELETE, deletion(true), count * valueBytes, ASSURED)) return;
      await writer.expectCount(prefix, count);
      await writer.write('a delete', DELETE, deletion(false), 0, ASSURED);
    };
    if (share === HUGE) await writer.crashAfter(() => Promise.all([writer.watch(values, before, true), remove()]));
    else await Promise.all([writer.watchAll(values, before), remove()]);
    await writer.expectCount(prefix, 0);
    // These watchers read the history.
    await writer.watchAll(values, before);
  }
}

/** No member can refuse a lease's end. The smaller leases are revoked, and the largest expires. */
async function hugeExpiries(context: LoadContext): Promise<void> {
  const { LeaseGrant, LeaseKeepAlive, LeaseRevoke } = LeaseService.methods;
  const writer = new Writer(context);
  const renewing = context.connect();
  for (const share of [ASSURED, EDGE, HUGE]) {
    const grant = encodeLeaseGrantRequest({ TTL: LEASE_SECONDS });
    const { ID } = await writer.call(LeaseGrant.path, grant, decodeLeaseGrantResponse);
    const renewal = frame(encodeLeaseKeepAliveRequest({ ID }));
    const renewals = setInterval(() => void renewing.call(LeaseKeepAlive.path, renewal), 1000);
    const values = await writer.fill(share, ID).finally(() => clearInterval(renewals));
    const before = await writer.list(values.prefix);
    const revoke = (): Promise<boolean> =>
      writer.write('a revocation', LeaseRevoke.path, encodeLeaseRevokeRequest({ ID }), 0, ASSURED);
    if (share === HUGE) await writer.crashAfter(() => writer.watchAll(values, before));
    else await Promise.all([writer.watchAll(values, before), revoke()]);
    await writer.expectCount(values.prefix, 0);
    await writer.watchAll(values, before);
  }
}

/** Each txn also puts a key of its own, which shows whether it was applied. */
async function hugeTxns(context: LoadContext): Promise<void> {
  const writer = new Writer(context);
  const values = await writer.fill(HUGE, 0n, VALUE.length);
  let marks = 0;
  const run = async (what: string, txn: TxnRequestInit, count: number, share: number): Promise<void> => {
    const mark = `marks/${marks++}/`;
    const success = [{ requestPut: { key: Buffer.from(mark) } }, ...(txn.success ?? [])];
    const isApplied = await writer.write(what, TXN, encodeTxnRequest({ ...txn, success }), count * VALUE.length, share);
    await writer.expectCount(mark, isApplied ? 1 : 0);
  };
  const each = (count: number, op: (key: Buffer) => RequestOpInit): RequestOpInit[] =>
    Array.from({ length: count }, (_, at) => op(keyOf(values, at)));
  const keep = (count: number): Promise<void> =>
    run(
      'ignore_value',
      { success: each(count, (key) => ({ requestPut: { key, ignoreValue: true } })) },
      count,
      ASSURED,
    );
  const opsOf = (share: number): number => Math.min(writer.countOf(share, VALUE.length), TXN_OPS_MAX - 1);

  for (const share of [ASSURED, ALONE, EDGE, HUGE]) {
    const [count, ops] = [writer.countOf(share, VALUE.length), opsOf(share)];
    const range = { key: keyOf(values, 0), rangeEnd: keyOf(values, count) };
    const sorted = { ...range, limit: 1, sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.VALUE };
    await run('a range', { success: [{ requestRange: range }] }, count, ALONE);
    await run('a sort by value', { success: [{ requestRange: sorted }] }, count, ALONE);
    await run('gets', { success: each(ops, (key) => ({ requestRange: { key } })) }, ops, ALONE);
    await keep(ops);
  }
  const all = rangeOf(values.prefix);
  const compare = [{ ...all, target: CompareTarget.VALUE, result: CompareResult.NOT_EQUAL, value: Buffer.from('v') }];
  await run('a comparison, and a branch that is not taken', { compare, failure: [{ requestRange: all }] }, 0, ASSURED);
  const count = writer.countOf(ASSURED, VALUE.length);
  const page = (): Promise<void> =>
    run('one of many ranges', { success: [{ requestRange: { ...all, limit: count } }] }, count, ASSURED);
  await Promise.all(Array.from({ length: 12 }, page));
  await writer.crashAfter(() => Promise.all(Array.from({ length: 4 }, () => keep(opsOf(ASSURED)))));
  await writer.expectCount(values.prefix, values.count);
}

export const HUGE_WRITES = {
  'huge-deletes': hugeDeletes,
  'huge-expiries': hugeExpiries,
  'huge-txns': hugeTxns,
} satisfies Record<string, Load>;
