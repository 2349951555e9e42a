/**
 * Range: the keys of an interval at a revision, filtered, sorted and limited as a RangeRequest specifies. See
 * etcd-behaviour §2.3.
 */
import { assert, must, unreachable } from '../base/assert.ts';
import { EMPTY, copyBytes, successor } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import type { Job } from '../ports/job.ts';
import type { ValueVisitor, Reader } from './backend.ts';
import { WorkMeter } from './visitors.ts';
import type { Tail } from './count-index.ts';
import { type KeyVersion, POINTERS } from './key-index.ts';
import { encodeKeyValue } from './key-value.ts';
import { DEAD, END, type LiveScan } from './live-scan.ts';
import type { ScanReader } from './overlay.ts';
import { type Part, countParts, scanParts, wholeOf } from './parts.ts';
import { REVISION_BYTES, encodeRevision, revisionMain } from './revision.ts';
import { SlicedSort } from './sliced-sort.ts';
import type { Snapshot } from './snapshot.ts';
import { ValueOrder } from './value-order.ts';

/** The fields of etcdserverpb.RangeRequest that the store looks at; 0 and empty are "not set". */
export interface RangeQuery {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit: number;
  readonly revision: number;
  /** 0 none, 1 ascend, 2 descend. */
  readonly sortOrder: number;
  /** 0 key, 1 version, 2 create revision, 3 mod revision, 4 value. */
  readonly sortTarget: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface RangeResult {
  /** Encoded KeyValues. */
  readonly kvs: Uint8Array[];
  /** Live keys in the interval, whatever limit and filters leave of them. */
  readonly count: number;
  readonly more: boolean;
  /** The store's current revision when the range was read, for the response header. */
  readonly revision: number;
}

/** What a range reads from: the store, or a write transaction. */
export interface RangeSource {
  /** What is readable now; valid within the current step only. */
  readonly reader: ScanReader;
  readonly currentRev: number;
  readonly compactRev: number;
  pin(): Snapshot;
  /** The live keys of [start, end) at a revision; undefined when they have to be walked. */
  countLive(start: Uint8Array, end: Uint8Array | undefined, revision: number): number | undefined;
  /** Where to begin in order to find the last `keys` of them: see CountIndex.tail. */
  tailLive(start: Uint8Array, end: Uint8Array | undefined, revision: number, keys: number): Tail | undefined;
}

const ASCEND = 1;
const DESCEND = 2;
const TARGET_KEY = 0;
const TARGET_VERSION = 1;
const TARGET_CREATE = 2;
const TARGET_MOD = 3;
const TARGET_VALUE = 4;

/** The revision to read at. Throws Compacted or FutureRev. */
export function readRevision(source: Pick<RangeSource, 'currentRev' | 'compactRev'>, revision: number): number {
  if (revision > source.currentRev) throw etcdError('FutureRev');
  const at = revision <= 0 ? source.currentRev : revision;
  if (at < source.compactRev) throw etcdError('Compacted');
  return at;
}

/** The bytes of a version that the key index knows of. */
export function fetchKeyValue(reader: Reader, version: KeyVersion): Uint8Array {
  const kv = reader.get('rev', encodeRevision(version.main, version.sub));
  assert(kv !== undefined, 'indexed version has no row', { main: version.main, sub: version.sub });
  return kv;
}

export function visitKeyValue(reader: Reader, version: KeyVersion, visitor: ValueVisitor): void {
  const found = reader.visit('rev', encodeRevision(version.main, version.sub), visitor);
  assert(found, 'indexed version has no row', { main: version.main, sub: version.sub });
}

/**
 * Reads a range in one step. `visitor` is as in RangeOptions, except that a keys-only read of a single key may still
 * return it in the result.
 */
export function rangeNow(source: RangeSource, query: RangeQuery, visitor?: ValueVisitor): RangeResult {
  if (query.rangeEnd.length === 0 && !hasFilters(query)) {
    const at = readRevision(source, query.revision);
    if (at === source.currentRev) return rangeOneKey(source, query, visitor);
  }
  const job = new RangeJob(source, query, { visitor });
  const done = job.step(Number.MAX_SAFE_INTEGER);
  assert(done, 'a range without a limit of work did not finish');
  job.close();
  return job.result();
}

function rangeOneKey(source: RangeSource, query: RangeQuery, visitor: ValueVisitor | undefined): RangeResult {
  const { reader, currentRev: revision } = source;
  const version = POINTERS.find(reader, query.key);
  if (version === undefined) return { kvs: [], count: 0, more: false, revision };
  if (query.countOnly) return { kvs: [], count: 1, more: false, revision };
  if (visitor !== undefined && !query.keysOnly) {
    visitKeyValue(reader, version, visitor);
    return { kvs: [], count: 1, more: false, revision };
  }
  const kv = query.keysOnly ? withoutValue(query.key, version) : fetchKeyValue(reader, version);
  return { kvs: [kv], count: 1, more: false, revision };
}

interface Selected {
  /** Empty unless only keys are wanted: otherwise the KeyValue has it. */
  readonly key: Uint8Array;
  readonly version: KeyVersion;
}

/** Values are fetched in bursts of this many keys, because each switch between index and values makes LMDB seek again. */
const BURST_KEYS = 64;
/** The approximate memory of one key that waits to be sorted. */
const SELECTED_BYTES = 200;

/** Gets KeyValues one by one. */
export interface KeyValueTaker extends ValueVisitor {
  /**
   * Called before each KeyValue, and only for ranges in key order. Returning false ends the range there, and makes its
   * `count` and `more` meaningless.
   */
  takesMore?(): boolean;
}

export interface RangeOptions {
  /** Receives the KeyValues one by one, without copies, instead of the result. */
  readonly visitor?: KeyValueTaker | undefined;
  /** Intervals to read instead of the query's, in key order. At least one. */
  readonly parts?: readonly Part[] | undefined;
  /** The count of the entire range, if it is already known. */
  readonly count?: number | undefined;
}

/**
 * Reads a range in slices, from the state at its first step. If that step does not finish the job, it pins the state,
 * so that later steps see no later write.
 */
export class RangeJob implements Job<RangeResult> {
  readonly #source: RangeSource;
  readonly #query: RangeQuery;
  readonly #parts: readonly Part[];
  readonly #order: Order;
  #reader: ScanReader | undefined;
  #snapshot: Snapshot | undefined;
  #started = false;
  /** While the phase is scan. */
  #scan: LiveScan | undefined;
  /** Has the KeyValues of #selected, under their indexes, where they are sorted by value. */
  #values: ValueOrder | undefined;
  #sort: SlicedSort<number> | undefined;
  #phase: 'scan' | 'load' | 'sort' | 'fetch' | 'done' = 'scan';
  /** Keys chosen, to be sorted or fetched. */
  readonly #selected: Selected[] = [];
  /** Indexes of #selected. In the fetch phase they are those of the result, in its order. */
  #indexes: number[] = [];
  /** How many of #indexes the current phase is done with. */
  #at = 0;
  #revision = 0;
  #readRevision = 0;
  #count = 0;
  /** The count of the whole range, where it was asked for before the scan is over. */
  #fullCount: number | undefined;
  /** Live keys at the beginning of the scan that are only counted. */
  #skipped = 0;
  /** The result is in scan order, so keys are fetched during the scan and not retained. */
  readonly #isPlain: boolean;
  /** A plain scan that needs only the location of each KeyValue. The locations go through #burstRows. */
  readonly #isBare: boolean;
  readonly #visitor: KeyValueTaker | undefined;
  /** The visitor takes no more KeyValues. */
  #isCut = false;
  /**
   * Rows that the scan has found but not yet fetched. Only the first #burstRowCount are valid; each burst reuses the
   * arrays.
   */
  readonly #burstRows: Uint8Array[] = [];
  #burstRowCount = 0;
  readonly #burst: Selected[] = [];
  /** How many keys have passed the filters. */
  #chosen = 0;
  #more = false;
  readonly #kvs: Uint8Array[] = [];

  constructor(source: RangeSource, query: RangeQuery, options: RangeOptions = {}) {
    this.#source = source;
    this.#query = query;
    this.#parts = options.parts ?? wholeOf(query);
    this.#order = orderOf(query);
    this.#isPlain = !this.#order.sorts && !this.#order.reverse;
    this.#isBare = this.#isPlain && !query.keysOnly && !hasFilters(query);
    this.#visitor = options.visitor;
    this.#fullCount = options.count;
  }

  /**
   * The memory used for sorting or reversing, excluding the result. It grows with the interval, regardless of the
   * limit.
   */
  get heldBytes(): number {
    return this.#selected.length * SELECTED_BYTES + (this.#values?.bytes ?? 0);
  }

  step(units: number): boolean {
    this.#reader = this.#snapshot ?? this.#source.reader;
    if (!this.#started) this.#start(this.#reader);
    let left = units;
    while (left > 0 && this.#phase !== 'done') left -= this.#work(left);
    if (this.#phase === 'done') return true;
    if (this.#snapshot === undefined) this.#pin();
    return false;
  }

  result(): RangeResult {
    assert(this.#phase === 'done', 'result of an unfinished range');
    return { kvs: this.#kvs, count: this.#count, more: this.#more, revision: this.#revision };
  }

  close(): void {
    this.#scan?.close();
    this.#scan = undefined;
    this.#snapshot?.release();
    this.#snapshot = undefined;
    // Without a visitor, the result refers to the memory of #values.
    if (this.#visitor !== undefined) this.#values?.free();
  }

  #start(reader: ScanReader): void {
    this.#started = true;
    this.#readRevision = readRevision(this.#source, this.#query.revision);
    this.#revision = this.#source.currentRev;
    if (this.#query.countOnly) {
      const count = countParts(this.#source, this.#parts, this.#readRevision);
      if (count !== undefined) {
        this.#count = count;
        this.#phase = 'done';
        return;
      }
    }
    this.#scan = scanParts(reader, this.#scannedParts(), this.#readRevision, this.#revision);
  }

  /** If the last keys in order are wanted, and it is known how many there are, a scan need not pass those before them. */
  #scannedParts(): readonly Part[] {
    const { limit } = this.#query;
    const [{ begin, end }, ...others] = this.#parts as [Part, ...Part[]];
    if (!this.#order.reverse || limit <= 0 || hasFilters(this.#query) || others.length > 0) return this.#parts;
    const tail = this.#source.tailLive(begin, end, this.#readRevision, limit);
    const all = this.#source.countLive(begin, end, this.#readRevision);
    if (tail === undefined || all === undefined) return this.#parts;
    this.#fullCount = all;
    this.#more = all > limit;
    this.#skipped = Math.max(tail.count - limit, 0);
    return [{ begin: tail.from, end }];
  }

  #pin(): void {
    this.#snapshot = this.#source.pin();
    if (this.#scan === undefined) return;
    // The source can count only against its current state, so ask now rather than when the limit is reached.
    if (this.#order.selectMax !== Infinity) this.#fullCount ??= this.#countWith(this.#scan);
    this.#scan.moveTo(this.#snapshot);
  }

  /** The count of the whole range, with what `scan` has walked of it; undefined when the rest has to be walked too. */
  #countWith(scan: LiveScan): number | undefined {
    const rest = countParts(this.#source, this.#parts, this.#readRevision, successor(scan.key));
    return rest === undefined ? undefined : this.#count + rest;
  }

  /** Does up to `units` of the current phase and returns how many it did, at least 1. */
  #work(units: number): number {
    switch (this.#phase) {
      case 'scan':
        return this.#scanSome(units);
      case 'load':
        return this.#loadSome(units);
      case 'sort':
        return this.#sortSome(units);
      case 'fetch':
        return this.#fetchSome(units);
      default:
        return unreachable('work on a finished range');
    }
  }

  #scanSome(units: number): number {
    const scan = must(this.#scan, 'scan');
    const { countOnly } = this.#query;
    const { selectMax } = this.#order;
    for (let done = 1; done <= units; done++) {
      const step = scan.advance();
      if (step === END) {
        this.#endScan();
        return done;
      }
      if (step === DEAD) continue;
      this.#count++;
      if (countOnly || this.#chosen >= selectMax || this.#count <= this.#skipped) continue;
      if (this.#isBare) {
        this.#chooseRow(scan);
      } else {
        const version = scan.version();
        if (passes(this.#query, version)) this.#choose(this.#query.keysOnly ? scan.key : EMPTY, version);
      }
      if (!this.#isCut) {
        if (this.#chosen < selectMax) continue;
        if (this.#snapshot === undefined) this.#fullCount ??= this.#countWith(scan);
        if (this.#fullCount === undefined) continue;
        this.#count = this.#fullCount;
      }
      this.#endScan();
      return done;
    }
    return units;
  }

  #choose(key: Uint8Array, version: KeyVersion): void {
    this.#chosen++;
    if (!this.#isPlain) {
      this.#indexes.push(this.#selected.length);
      this.#selected.push({ key, version });
      return;
    }
    if (this.#isBeyondLimit()) return;
    this.#burst.push({ key, version });
    if (this.#burst.length === BURST_KEYS) this.#fetchBurst();
  }

  #chooseRow(scan: LiveScan): void {
    this.#chosen++;
    if (this.#isBeyondLimit()) return;
    scan.revisionKey((this.#burstRows[this.#burstRowCount++] ??= new Uint8Array(REVISION_BYTES)));
    if (this.#burstRowCount === BURST_KEYS) this.#fetchBurst();
  }

  #isBeyondLimit(): boolean {
    const { limit } = this.#query;
    if (limit <= 0 || this.#chosen <= limit) return false;
    this.#more = true;
    return true;
  }

  #fetchBurst(): void {
    const reader = must(this.#reader, 'reader');
    for (let at = 0; at < this.#burstRowCount && !this.#endsHere(); at++) {
      this.#fetchRow(reader, this.#burstRows[at] as Uint8Array);
    }
    this.#burstRowCount = 0;
    for (const { key, version } of this.#burst) {
      if (this.#endsHere()) break;
      if (this.#query.keysOnly) this.#give(withoutValue(key, version));
      else if (this.#visitor === undefined) this.#kvs.push(fetchKeyValue(reader, version));
      else visitKeyValue(reader, version, this.#visitor);
    }
    this.#burst.length = 0;
  }

  #endsHere(): boolean {
    this.#isCut ||= this.#visitor?.takesMore?.() === false;
    return this.#isCut;
  }

  #fetchRow(reader: ScanReader, row: Uint8Array): void {
    if (this.#visitor === undefined) {
      const kv = reader.get('rev', row);
      if (kv !== undefined) this.#kvs.push(kv);
      else unreachable('indexed version has no row', revisionMain(row));
    } else if (!reader.visit('rev', row, this.#visitor)) {
      unreachable('indexed version has no row', revisionMain(row));
    }
  }

  #give(kv: Uint8Array): void {
    if (this.#visitor === undefined) this.#kvs.push(kv);
    else this.#visitor.take(kv, 0, kv.length);
  }

  #endScan(): void {
    this.#scan?.close();
    this.#scan = undefined;
    if (this.#isPlain) {
      this.#fetchBurst();
      this.#phase = 'done';
      return;
    }
    const { sorts, reverse, field } = this.#order;
    if (reverse) {
      this.#indexes.reverse();
      this.#count = this.#fullCount ?? this.#count;
    }
    if (sorts) this.#phase = field === undefined ? 'load' : 'sort';
    else this.#cut();
  }

  #loadSome(units: number): number {
    const reader = must(this.#reader, 'reader');
    const meter = new WorkMeter((this.#values ??= new ValueOrder()));
    while (meter.units < units && this.#at < this.#selected.length) {
      visitKeyValue(reader, (this.#selected[this.#at++] as Selected).version, meter);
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
        : (a, b) => field((selected[a] as Selected).version) - field((selected[b] as Selected).version);
    return this.#query.sortOrder === DESCEND ? (a, b) => ascending(b, a) : ascending;
  }

  #cut(): void {
    const { limit } = this.#query;
    if (limit > 0 && this.#indexes.length > limit) {
      this.#indexes.length = limit;
      this.#more = true;
    }
    this.#at = 0;
    this.#phase = this.#indexes.length === 0 ? 'done' : 'fetch';
  }

  #fetchSome(units: number): number {
    const reader = must(this.#reader, 'reader');
    const meter = new WorkMeter(
      this.#visitor ?? { take: (bytes, start, end) => this.#keep(bytes.subarray(start, end)) },
    );
    while (meter.units < units && this.#at < this.#indexes.length) {
      const index = this.#indexes[this.#at++] as number;
      const selected = this.#selected[index] as Selected;
      if (this.#query.keysOnly) {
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
    this.#kvs.push(this.#values === undefined ? copyBytes(kv) : kv);
  }
}

/** How the selected keys are put in order, and how many are selected at all. */
interface Order {
  /** false: they stay as they came, or reversed. */
  readonly sorts: boolean;
  /** What they are sorted by, unless that is the value. */
  readonly field: ((version: KeyVersion) => number) | undefined;
  readonly reverse: boolean;
  /** Further keys are only counted. Selecting one more than the limit detects `more`. */
  readonly selectMax: number;
}

function orderOf(query: RangeQuery): Order {
  const { sortOrder, sortTarget, limit } = query;
  const selectMax = limit > 0 ? limit + 1 : Infinity;
  if (sortTarget === TARGET_KEY) {
    if (sortOrder !== DESCEND) return { sorts: false, field: undefined, reverse: false, selectMax };
    return { sorts: false, field: undefined, reverse: true, selectMax: Infinity };
  }
  // Without an order the target still sorts, ascending, but only the keys that the limit let through.
  const limitFirst = sortOrder !== ASCEND && sortOrder !== DESCEND && !hasFilters(query);
  return { sorts: true, field: fieldOf(sortTarget), reverse: false, selectMax: limitFirst ? selectMax : Infinity };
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

function hasFilters(query: RangeQuery): boolean {
  return (
    query.minModRevision !== 0 ||
    query.maxModRevision !== 0 ||
    query.minCreateRevision !== 0 ||
    query.maxCreateRevision !== 0
  );
}

function passes(query: RangeQuery, { main, createRevision }: KeyVersion): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = query;
  return (
    (minModRevision === 0 || main >= minModRevision) &&
    (maxModRevision === 0 || main <= maxModRevision) &&
    (minCreateRevision === 0 || createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision)
  );
}

function withoutValue(key: Uint8Array, version: KeyVersion): Uint8Array {
  return encodeKeyValue(key, version.createRevision, version.main, version.version, EMPTY, version.lease);
}
