/** A range in ascending key order, which is the order of the scan. Values are fetched during the scan, and no key is retained. */
import { unreachable } from '../base/assert.ts';
import { EMPTY } from '../base/bytes.ts';
import type { Reader } from './backend.ts';
import type { LiveScan } from './live-scan.ts';
import {
  fetchKeyValue,
  hasFilters,
  passes,
  visitKeyValue,
  withoutValue,
  type Demand,
  type KeyValueTaker,
  type RangeQuery,
  type RemainingWork,
  type SelectedKey,
  type Selection,
} from './range.ts';
import { REVISION_BYTES, revisionMain } from './revision.ts';

/** Values are fetched in bursts of this many keys, because each switch between index and values makes LMDB seek again. */
const BURST_KEYS = 64;

export class PlainSelection implements Selection {
  readonly kvs: Uint8Array[] = [];
  readonly heldBytes = 0;
  more = false;
  isEnough: (() => boolean) | undefined;
  readonly #query: RangeQuery;
  readonly #visitor: KeyValueTaker | undefined;
  /** Only the location of each KeyValue is needed. The locations go through #burstRows. */
  readonly #isBare: boolean;
  /** The visitor takes no more KeyValues. */
  #isCut = false;
  /** How many keys have passed the filters. */
  #chosen = 0;
  /**
   * Rows that the scan has found but not yet fetched. Only the first #burstRowCount are valid; each burst reuses the
   * arrays.
   */
  readonly #burstRows: Uint8Array[] = [];
  #burstRowCount = 0;
  readonly #burst: SelectedKey[] = [];
  /** How many keys of the burst are fetched. A burst of large values takes several steps, and grows meanwhile. */
  #fetched = 0;

  constructor(query: RangeQuery, visitor: KeyValueTaker | undefined) {
    this.#query = query;
    this.#visitor = visitor;
    this.#isBare = !query.keysOnly && !hasFilters(query);
  }

  get isLimited(): boolean {
    return this.#query.limit > 0;
  }

  take(scan: LiveScan, reader: Reader): Demand {
    const query = this.#query;
    const version = this.#isBare ? undefined : scan.version();
    if (version !== undefined && !passes(query, version)) return 'keys';
    if (++this.#chosen > query.limit && query.limit > 0) {
      this.more = true;
      return 'count';
    }
    if (version !== undefined) this.#burst.push({ key: query.keysOnly ? scan.key : EMPTY, version });
    else scan.revisionKey((this.#burstRows[this.#burstRowCount++] ??= new Uint8Array(REVISION_BYTES)));
    if (this.#chosen % BURST_KEYS !== 0) return 'keys';
    this.#fetchBurst(reader);
    return this.#isCut ? 'nothing' : 'keys';
  }

  endScan(reader: Reader): RemainingWork | undefined {
    if (this.#fetchBurst(reader)) return undefined;
    const remaining = {
      isDone: false,
      work: (units: number, later: Reader): number => {
        remaining.isDone = this.#fetchBurst(later);
        return units;
      },
    };
    return remaining;
  }

  close(): void {}

  /** Returns false if keys are left for a later step. */
  #fetchBurst(reader: Reader): boolean {
    const count = this.#isBare ? this.#burstRowCount : this.#burst.length;
    for (; this.#fetched < count && !this.#endsHere(); this.#fetched++) {
      if (this.isEnough?.() === true) return false;
      if (this.#isBare) this.#fetchRow(reader, this.#burstRows[this.#fetched] as Uint8Array);
      else this.#fetchKey(reader, this.#burst[this.#fetched] as SelectedKey);
    }
    this.#fetched = 0;
    this.#burstRowCount = 0;
    this.#burst.length = 0;
    return true;
  }

  #fetchKey(reader: Reader, { key, version }: SelectedKey): void {
    if (this.#visitor?.takeKey !== undefined) this.#visitor.takeKey(key, version);
    else if (this.#query.keysOnly) this.#give(withoutValue(key, version));
    else if (this.#visitor === undefined) this.kvs.push(fetchKeyValue(reader, version));
    else visitKeyValue(reader, version, this.#visitor);
  }

  #endsHere(): boolean {
    this.#isCut ||= this.#visitor?.takesMore?.() === false;
    return this.#isCut;
  }

  #fetchRow(reader: Reader, row: Uint8Array): void {
    if (this.#visitor === undefined) {
      const kv = reader.get('rev', row);
      if (kv !== undefined) this.kvs.push(kv);
      else unreachable('indexed version has no row', revisionMain(row));
    } else if (!reader.visit('rev', row, this.#visitor)) {
      unreachable('indexed version has no row', revisionMain(row));
    }
  }

  #give(kv: Uint8Array): void {
    if (this.#visitor === undefined) this.kvs.push(kv);
    else this.#visitor.take(kv, 0, kv.length);
  }
}
