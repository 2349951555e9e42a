/** The history in a local MVCC store: an opened snapshot file, or a replayed backup. */
import { rangeOf } from '#core/apply/range-of.ts';
import { decodeLease } from '#core/gen/leasepb.ts';
import { decodeKeyValue, type KeyValue } from '#core/gen/mvccpb.ts';
import { leaseTableKey } from '#core/lease/lease-table.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import { replayedStore } from '#member/offline/replayed-store.ts';
import type { ReplayedStore } from '#core/ports/directory-access.ts';
import {
  inRange,
  type Change,
  type ChangeQuery,
  type History,
  type KeyRange,
  type RevisionSpan,
} from '../../undo/history.ts';

export class StoreHistory implements History {
  readonly #store: MvccStore;

  constructor(store: MvccStore) {
    this.#store = store;
  }

  get span(): RevisionSpan {
    return { first: Math.max(this.#store.compactRev, 1), last: this.#store.currentRev };
  }

  isAtHand(revision: number): boolean {
    return this.span.first <= revision && revision <= this.span.last;
  }

  read({ key, rangeEnd }: KeyRange, revision: number, limit: number): Promise<KeyValue[]> {
    return new Promise((resolve) => {
      const { kvs } = this.#store.range({ ...rangeOf(key, rangeEnd), revision, limit });
      resolve(kvs.map((kv) => decodeKeyValue(kv)));
    });
  }

  /** The granted TTL in seconds; undefined if the last revision has no such lease. */
  leaseTtl(id: bigint): number | undefined {
    const row = this.#store.reader.get('lease', leaseTableKey(id));
    return row && decodeLease(row).TTL;
  }

  changes(query: ChangeQuery, visit: (change: Change) => void): Promise<RevisionSpan> {
    return new Promise((resolve) => {
      const first = Math.max(this.span.first, query.span?.first ?? 0);
      for (const change of storedChanges(replayedStore(this.#store), first, query, undefined)) visit(change);
      resolve({ first, last: Math.min(this.span.last, query.span?.last ?? Infinity) });
    });
  }
}

/** The changes from revision `first` on that the query selects. */
export function* storedChanges(
  store: ReplayedStore,
  first: number,
  query: ChangeQuery,
  timeMs: number | undefined,
): Generator<Change> {
  for (const { revision, key, kv, previous } of store.changesFrom(first)) {
    if (revision > (query.span?.last ?? Infinity)) return;
    if (!(kv === undefined ? [query.deletions] : query.puts).some((range) => inRange(range, key))) continue;
    const before = previous();
    yield { revision, key, current: kv && decodeKeyValue(kv), previous: before && decodeKeyValue(before), timeMs };
  }
}
