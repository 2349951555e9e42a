/**
 * Clients that request the same range while it is being read share one result. After an outage, all clients list the
 * same objects at once, and separate reads would multiply CPU time and memory by the number of clients.
 */
import { shareAmong } from '../../base/shared-memory.ts';
import { encodeRangeRequest, type RangeRequest } from '../../gen/rpc.ts';
import type { MvccStore } from '../../mvcc/store.ts';
import type { Caller } from '../callers/caller.ts';

export interface ReadRange {
  /** The encoded field `kvs` of a RangeResponse, in segments. */
  readonly segments: readonly Uint8Array[];
  readonly count: number;
  readonly more: boolean;
  readonly revision: number;
}

/** Called with the store's revision whenever the reading begins, also when it begins again. */
export type OnBegun = (revision: number) => void;

export type ReadFor = (caller: Caller, onBegun: OnBegun) => Promise<ReadRange>;

/** A read in progress. It counts as cancelled once all of its callers are gone. */
class SharedRead implements Caller {
  readonly token = undefined;
  readonly commonName = undefined;
  readonly connection: unknown;
  readonly heldBytes: number;
  readonly callers: Caller[];
  /** The store's revision when the read began; undefined until then. */
  begunAt: number | undefined;
  readonly result: Promise<ReadRange>;

  constructor(first: Caller, read: ReadFor) {
    this.callers = [first];
    this.connection = first.connection;
    this.heldBytes = first.heldBytes ?? 0;
    this.result = read(this, (revision) => {
      this.begunAt = revision;
    });
  }

  get cancelled(): boolean {
    return this.callers.every(({ cancelled }) => cancelled);
  }
}

export class SharedRanges {
  readonly #store: Pick<MvccStore, 'currentRev' | 'totals'>;
  /** By encoded request. */
  readonly #reads = new Map<string, SharedRead>();

  constructor(store: Pick<MvccStore, 'currentRev' | 'totals'>) {
    this.#store = store;
  }

  /**
   * The result is linearizable if everything that was committed when the request arrived is applied before this call.
   */
  read(caller: Caller, request: RangeRequest, read: ReadFor): Promise<ReadRange> {
    // A past revision is never shared: it may have been compacted since another read began, and must then be rejected.
    if (request.revision > 0) return read(caller, () => {});
    const key = Buffer.from(encodeRangeRequest({ ...request, serializable: false })).toString('latin1');
    const known = this.#reads.get(key);
    if (known === undefined || known.cancelled || !this.#isNewest(known)) return this.#begin(key, caller, read);
    known.callers.push(caller);
    this.#store.totals.ranges++;
    return known.result;
  }

  /** Whether nothing was written since the reading began. */
  #isNewest({ begunAt }: SharedRead): boolean {
    return begunAt === undefined || begunAt === this.#store.currentRev;
  }

  async #begin(key: string, caller: Caller, read: ReadFor): Promise<ReadRange> {
    const shared = new SharedRead(caller, read);
    this.#reads.set(key, shared);
    let range: ReadRange;
    try {
      range = await shared.result;
    } finally {
      if (this.#reads.get(key) === shared) this.#reads.delete(key);
    }
    // No caller can join from here on, and this code runs before the other callers that await the same promise.
    if (shared.callers.length > 1) for (const segment of range.segments) shareAmong(segment, shared.callers.length);
    return range;
  }
}
