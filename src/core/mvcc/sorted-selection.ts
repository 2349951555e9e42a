/**
 * A range in any order but that of the scan. The keys are retained during the scan. Afterwards their values are loaded
 * if they decide the order, the keys are sorted or reversed, and the KeyValues within the limit are fetched.
 */
import { must, unreachable } from '../base/assert.ts';
import { EMPTY, copyBytes } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import type { Reader } from './backend.ts';
import type { KeyVersion } from './key-index.ts';
import type { LiveScan } from './live-scan.ts';
import type { Part } from './parts.ts';
import {
  hasFilters,
  passes,
  visitKeyValue,
  withoutValue,
  type Demand,
  type KeyValueTaker,
  type RangeQuery,
  type RangeSource,
  type RemainingWork,
  type SelectedKey,
  type Selection,
} from './range.ts';
import { SlicedSort } from './sliced-sort.ts';
import { ValueOrder } from './value-order.ts';
import { WorkMeter } from './visitors.ts';

const ASCEND = 1;
const DESCEND = 2;
const TARGET_KEY = 0;
const TARGET_VERSION = 1;
const TARGET_CREATE = 2;
const TARGET_MOD = 3;
const TARGET_VALUE = 4;

/** The approximate memory of one key that waits to be sorted. */
export const SELECTED_BYTES = 200;

export function isInScanOrder({ sortTarget, sortOrder }: RangeQuery): boolean {
  return sortTarget === TARGET_KEY && sortOrder !== DESCEND;
}

export class SortedSelection implements Selection, RemainingWork {
  readonly kvs: Uint8Array[] = [];
  more = false;
  readonly #query: RangeQuery;
  readonly #order: Order;
  readonly #visitor: KeyValueTaker | undefined;
  #phase: 'scan' | 'load' | 'sort' | 'fetch' | 'done' = 'scan';
  /** Live keys at the beginning of the scan that are still to be passed over. */
  #skipped = 0;
  readonly #selected: SelectedKey[] = [];
  /** Indexes of #selected. In the fetch phase they are those of the result, in its order. */
  #indexes: number[] = [];
  /** How many of #indexes the current phase is done with. */
  #at = 0;
  /** Has the KeyValues of #selected, under their indexes, where they are sorted by value. */
  #values: ValueOrder | undefined;
  /** The size of `kvs`. */
  #keptBytes = 0;
  #sort: SlicedSort<number> | undefined;

  constructor(query: RangeQuery, visitor: KeyValueTaker | undefined) {
    this.#query = query;
    this.#order = orderOf(query);
    this.#visitor = visitor;
  }

  get isLimited(): boolean {
    return this.#order.selectMax !== Infinity;
  }

  get heldBytes(): number {
    return this.#selected.length * SELECTED_BYTES + (this.#values?.bytes ?? this.#keptBytes);
  }

  get isDone(): boolean {
    return this.#phase === 'done';
  }

  /**
   * If the last keys in order are wanted, and it is known how many there are, a scan need not pass those before them.
   * Returns the part to scan instead, and the count of the whole range. Call before take().
   */
  narrow(source: RangeSource, parts: readonly Part[], revision: number): { tail: Part; count: number } | undefined {
    const { limit } = this.#query;
    const [{ begin, end }, ...others] = parts as [Part, ...Part[]];
    if (this.#order.sorts || limit <= 0 || hasFilters(this.#query) || others.length > 0) return undefined;
    const tail = source.tailLive(begin, end, revision, limit);
    const count = source.countLive(begin, end, revision);
    if (tail === undefined || count === undefined) return undefined;
    this.more = count > limit;
    this.#skipped = Math.max(tail.count - limit, 0);
    return { tail: { begin: tail.from, end }, count };
  }

  take(scan: LiveScan): Demand {
    if (this.#skipped > 0) {
      this.#skipped--;
      return 'keys';
    }
    const version = scan.version();
    if (!passes(this.#query, version)) return 'keys';
    this.#indexes.push(this.#selected.length);
    this.#selected.push({ key: this.#query.keysOnly ? scan.key : EMPTY, version });
    return this.#selected.length < this.#order.selectMax ? 'keys' : 'count';
  }

  endScan(): RemainingWork | undefined {
    const { sorts, field } = this.#order;
    if (sorts) {
      this.#phase = field === undefined ? 'load' : 'sort';
    } else {
      this.#indexes.reverse();
      this.#cut();
    }
    return this.isDone ? undefined : this;
  }

  work(units: number, reader: Reader): number {
    switch (this.#phase) {
      case 'load':
        return this.#loadSome(units, reader);
      case 'sort':
        return this.#sortSome(units);
      case 'fetch':
        return this.#fetchSome(units, reader);
      default:
        return unreachable('work on a range that is scanning or finished');
    }
  }

  close(): void {
    // Without a visitor, the result refers to the memory of #values.
    if (this.#visitor !== undefined) this.#values?.free();
  }

  #loadSome(units: number, reader: Reader): number {
    const meter = new WorkMeter((this.#values ??= new ValueOrder()));
    while (meter.units < units && this.#at < this.#selected.length) {
      visitKeyValue(reader, (this.#selected[this.#at++] as SelectedKey).version, meter);
    }
    if (this.#at === this.#selected.length) this.#phase = 'sort';
    return Math.max(meter.units, 1);
  }

  #sortSome(units: number): number {
    this.#sort ??= new SlicedSort(this.#indexes, this.#comparison());
    const done = this.#sort.work(units);
    if (this.#sort.done) {
      this.#indexes = this.#sort.result();
      this.#cut();
    }
    return Math.max(done, 1);
  }

  /** Compares indexes of #selected. */
  #comparison(): (a: number, b: number) => number {
    const { field } = this.#order;
    const selected = this.#selected;
    const ascending: (a: number, b: number) => number =
      field === undefined
        ? (a, b) => must(this.#values, 'values').compare(a, b)
        : (a, b) => field((selected[a] as SelectedKey).version) - field((selected[b] as SelectedKey).version);
    return this.#query.sortOrder === DESCEND ? (a, b) => ascending(b, a) : ascending;
  }

  #cut(): void {
    const { limit } = this.#query;
    if (limit > 0 && this.#indexes.length > limit) {
      this.#indexes.length = limit;
      this.more = true;
    }
    this.#at = 0;
    this.#phase = this.#indexes.length === 0 ? 'done' : 'fetch';
  }

  #fetchSome(units: number, reader: Reader): number {
    const meter = new WorkMeter(
      this.#visitor ?? { take: (bytes, start, end) => this.#keep(bytes.subarray(start, end)) },
    );
    while (meter.units < units && this.#at < this.#indexes.length) {
      const index = this.#indexes[this.#at++] as number;
      const selected = this.#selected[index] as SelectedKey;
      if (this.#visitor?.takeKey !== undefined) {
        meter.units++;
        this.#visitor.takeKey(selected.key, selected.version);
      } else if (this.#query.keysOnly) {
        const kv = withoutValue(selected.key, selected.version);
        meter.take(kv, 0, kv.length);
      } else if (this.#values === undefined) visitKeyValue(reader, selected.version, meter);
      else this.#values.visit(index, meter);
    }
    if (this.#at === this.#indexes.length) this.#phase = 'done';
    return meter.units;
  }

  /** Bytes from #values stay valid. Bytes from the reader must be copied, because it may reuse its memory. */
  #keep(kv: Uint8Array): void {
    this.#keptBytes += kv.length;
    this.kvs.push(this.#values === undefined ? copyBytes(kv) : kv);
  }
}

/** How the selected keys are put in order, and how many are selected at all. */
interface Order {
  /** false: they are reversed. */
  readonly sorts: boolean;
  /** What they are sorted by, unless that is the value. */
  readonly field: ((version: KeyVersion) => number) | undefined;
  /** Further keys are only counted. Selecting one more than the limit detects `more`. */
  readonly selectMax: number;
}

function orderOf(query: RangeQuery): Order {
  const { sortOrder, sortTarget, limit } = query;
  if (sortTarget === TARGET_KEY) return { sorts: false, field: undefined, selectMax: Infinity };
  // Without an order the target still sorts, ascending, but only the keys that the limit let through.
  const limitFirst = sortOrder !== ASCEND && sortOrder !== DESCEND && !hasFilters(query);
  return { sorts: true, field: fieldOf(sortTarget), selectMax: limitFirst && limit > 0 ? limit + 1 : Infinity };
}

function fieldOf(sortTarget: number): Order['field'] {
  switch (sortTarget) {
    case TARGET_VERSION:
      return ({ version }) => version;
    case TARGET_CREATE:
      return ({ createRevision }) => createRevision;
    case TARGET_MOD:
      return ({ main }) => main;
    case TARGET_VALUE:
      return undefined;
    default:
      throw etcdError('InvalidSortOption');
  }
}
