/**
 * Counts the live keys of an interval without scanning them, because every page of a paginated LIST reports the total.
 * The live keys are partitioned into runs of consecutive keys (type `Block`). The index holds each run's start key and
 * length, in memory and in table `runs`.
 */
import { assert, must } from '../base/assert.ts';
import { commonPrefixBytes, compareBytes, compareBytesAt, copyBytes, getUint32BE, putUint32BE } from '../base/bytes.ts';
import { Slab } from '../base/slab.ts';
import type { ScanReader } from './overlay.ts';

/** A run that would be longer is cut in two. Counting an interval walks at most its two outermost runs. */
const BLOCK_KEYS_MAX = 128;
/** A shorter run is merged into its predecessor, if the result has at most JOINED_KEYS_MAX keys. */
const BLOCK_KEYS_MIN = 16;
const JOINED_KEYS_MAX = 96;

/** Recent creates and deletes are kept, to count at past revisions. At twice this number, the older half is dropped. */
const DELTAS_MAX = 8192;
const DELTA_KEYS = new Slab(16_384, 1024);

/** How many runs' first keys are sampled to estimate the key length. */
const SAMPLES_MAX = 1024;

/** Where the first run starts: no key sorts before it. */
const FIRST_KEY = new Uint8Array([0]);

interface Block {
  /** Keys of the run sort at or after it, and before the start of the next. */
  readonly start: Uint8Array;
  count: number;
  /** Identifies the only CountIndex that may change the run. A fork shares the run, and copies it before a change. */
  readonly owner: object;
}

/** A row of table `runs`. */
export interface Run {
  readonly start: Uint8Array;
  readonly count: number;
}

/** Partitions a sorted sequence of live keys into runs, leaving each some spare capacity. */
export class RunCutter {
  #start: Uint8Array = FIRST_KEY;
  #count = 0;

  /** Returns the run that ends before this key, if one does. */
  add(key: Uint8Array): Run | undefined {
    if (this.#count < JOINED_KEYS_MAX) {
      this.#count++;
      return undefined;
    }
    const run = this.end();
    this.#start = copyBytes(key);
    this.#count = 1;
    return run;
  }

  /** Returns the last run. */
  end(): Run {
    return { start: this.#start, count: this.#count };
  }
}

/** Encodes the value of a row of table `runs`. */
export function runLength(count: number): Uint8Array {
  const row = new Uint8Array(4);
  putUint32BE(row, 0, count);
  return row;
}

/** Where the table is written. */
export interface BlockWriter {
  put(table: 'runs', key: Uint8Array, value: Uint8Array): void;
  delete(table: 'runs', key: Uint8Array): void;
}

/** A key became live (+1), or ceased to be (-1), at a main revision. */
interface Delta {
  readonly main: number;
  readonly key: Uint8Array;
  readonly change: number;
}

/** A suffix of an interval: the keys at or after `from`. */
export interface Tail {
  readonly from: Uint8Array;
  /** The live keys in it. */
  readonly count: number;
}

export class CountIndex {
  /** Marks the runs that are this index's own. */
  readonly #mark = {};
  /** In key order; never empty. */
  #blocks: Block[] = [];
  /** Runs that have changed since they were last saved. */
  readonly #dirty = new Set<Block>();
  /** Starts of runs that are gone, though the table may still have them. */
  #gone: Uint8Array[] = [];
  #total = 0;
  /** In ascending order of main revision. */
  #deltas: Delta[] = [];
  /** All creates and deletes after this main revision are in #deltas. */
  #deltasSince: number;
  /** The index of the run found last. The next key is usually in the same run. */
  #lastBlock = 0;

  private constructor(deltasSince: number) {
    this.#deltasSince = deltasSince;
  }

  /**
   * Loads the index. If the table is empty, as in a database that predates it, rebuilds the runs by scanning all keys.
   */
  static read(reader: ScanReader, currentRev: number): CountIndex {
    const index = new CountIndex(currentRev);
    const cursor = reader.cursor('runs');
    for (let found = cursor.seek(FIRST_KEY); found; found = cursor.next()) {
      index.#append({ start: copyBytes(cursor.key), count: getUint32BE(cursor.value, 0), owner: index.#mark });
    }
    cursor.close();
    if (index.#blocks.length === 0) index.#build(reader);
    return index;
  }

  /**
   * Returns a copy-on-write copy that will later replace this index. This index must be saved first, and must not
   * change until it is replaced.
   */
  fork(): CountIndex {
    assert(this.#dirty.size === 0 && this.#gone.length === 0, 'forked with changes that are not saved');
    const index = new CountIndex(this.#deltasSince);
    index.#blocks = this.#blocks.slice();
    index.#total = this.#total;
    index.#deltas = this.#deltas.slice();
    return index;
  }

  /** All live keys. */
  get total(): number {
    return this.#total;
  }

  /** Estimates the total size of all live keys from the first keys of up to 1,024 runs. */
  keyBytes(): number {
    const blocks = this.#blocks;
    const stride = Math.ceil(blocks.length / SAMPLES_MAX);
    let bytes = 0;
    let count = 0;
    for (let at = 0; at < blocks.length; at += stride) {
      const block = blocks[at] as Block;
      // The first run's start is a sentinel, not a real key.
      const { start } = at === 0 ? (blocks[1] ?? block) : block;
      bytes += start.length * block.count;
      count += block.count;
    }
    return count === 0 ? 0 : (bytes / count) * this.#total;
  }

  /** Call after `key` became live at `main` and has its row in `cur`. */
  add(reader: ScanReader, key: Uint8Array, main: number): void {
    const at = this.#blockOf(key);
    const block = this.#own(at);
    block.count++;
    this.#total++;
    this.#dirty.add(block);
    if (block.count > BLOCK_KEYS_MAX) this.#split(reader, at, block);
    this.#remember(main, key, 1);
  }

  /** Call after `key` ceased to be live at `main`. */
  remove(key: Uint8Array, main: number): void {
    const at = this.#blockOf(key);
    const block = this.#own(at);
    assert(block.count > 0, 'key removed from an empty run', { at, total: this.#total });
    block.count--;
    this.#total--;
    this.#dirty.add(block);
    if (block.count < BLOCK_KEYS_MIN && at > 0) this.#join(at, block);
    this.#remember(main, key, -1);
  }

  /**
   * The number of keys in [start, end) that are live at `revision`. undefined if the remembered changes do not reach
   * back that far, so that the caller must scan. `reader` must read the state that the index describes.
   */
  count(reader: ScanReader, start: Uint8Array, end: Uint8Array | undefined, revision: number): number | undefined {
    if (revision < this.#deltasSince) return undefined;
    if (end !== undefined && compareBytes(start, end) >= 0) return 0;
    let count = this.#countNow(reader, start, end);
    for (let i = this.#deltas.length - 1; i >= 0; i--) {
      const { main, key, change } = this.#deltas[i] as Delta;
      if (main <= revision) break;
      if (compareBytes(key, start) >= 0 && (end === undefined || compareBytes(key, end) < 0)) count -= change;
    }
    return count;
  }

  /**
   * Returns a suffix of [start, end) with at least `keys` live keys and not many more, or the entire interval if it has
   * fewer. A descending range with a limit can then skip the keys before it. Returns undefined if count() does.
   */
  tail(
    reader: ScanReader,
    start: Uint8Array,
    end: Uint8Array | undefined,
    revision: number,
    keys: number,
  ): Tail | undefined {
    const first = this.#blockOf(start);
    let at = end === undefined ? this.#blocks.length : this.#blockOf(end);
    // Run lengths describe the current revision, and the run of `end` extends past it, so verify with an exact count.
    for (let wanted = keys; ; wanted *= 4) {
      for (let passed = 0; at > first && passed < wanted;) passed += (this.#blocks[--at] as Block).count;
      const from = at > first ? (this.#blocks[at] as Block).start : start;
      const count = this.count(reader, from, end, revision);
      if (count === undefined) return undefined;
      if (count >= keys || at <= first) return { from, count };
    }
  }

  /**
   * The number of keys in [start, end) if it is at most `max`, otherwise some number above `max`. Scans at most about
   * `max` keys. A small result may be an overestimate that includes neighbouring keys.
   */
  countUpTo(reader: ScanReader, start: Uint8Array, end: Uint8Array | undefined, max: number): number {
    const { all, inside } = this.#runsOf(start, end, max);
    if (inside > max) return inside;
    return all <= max / 8 ? all : countRows(reader, start, end, max + 1);
  }

  /**
   * Whether more than `count` keys are live in [start, end). Does not scan, so it may return false for a small excess.
   */
  isAbove(start: Uint8Array, end: Uint8Array | undefined, count: number): boolean {
    return this.#runsOf(start, end, count).inside > count;
  }

  /**
   * Counts the keys of the runs that overlap [start, end) (`all`), and of those entirely inside it (`inside`). Stops
   * once `inside` exceeds `max`.
   */
  #runsOf(
    start: Uint8Array,
    end: Uint8Array | undefined,
    max: number,
  ): { readonly all: number; readonly inside: number } {
    const first = this.#blockOf(start);
    let all = 0;
    let inside = 0;
    for (let i = first; i < this.#blocks.length && inside <= max; i++) {
      const { start: from, count } = this.#blocks[i] as Block;
      if (end !== undefined && compareBytes(from, end) >= 0) break;
      all += count;
      const next = this.#blocks[i + 1]?.start;
      const isInside = i > first && (end === undefined || (next !== undefined && compareBytes(next, end) <= 0));
      if (isInside) inside += count;
    }
    return { all, inside };
  }

  /** Writes up to `rowsMax` unsaved changes to the table. Returns true if none remain. */
  save(table: BlockWriter, rowsMax = Infinity): boolean {
    let left = rowsMax;
    for (; left > 0 && this.#gone.length > 0; left--) table.delete('runs', this.#gone.pop() as Uint8Array);
    if (this.#gone.length > 0) return false;
    for (const block of this.#dirty) {
      if (left-- <= 0) return false;
      table.put('runs', block.start, runLength(block.count));
      this.#dirty.delete(block);
    }
    return true;
  }

  #build(reader: ScanReader): void {
    const runs = new RunCutter();
    const add = ({ start, count }: Run): void => {
      const block: Block = { start, count, owner: this.#mark };
      this.#append(block);
      this.#dirty.add(block);
    };
    const cursor = reader.cursor('cur');
    for (let found = cursor.seek(FIRST_KEY); found; found = cursor.next()) {
      const run = runs.add(cursor.key);
      if (run !== undefined) add(run);
    }
    cursor.close();
    add(runs.end());
  }

  #append(block: Block): void {
    this.#blocks.push(block);
    this.#total += block.count;
  }

  #countNow(reader: ScanReader, start: Uint8Array, end: Uint8Array | undefined): number {
    const first = this.#blockOf(start);
    const last = end === undefined ? this.#blocks.length : this.#blockOf(end);
    if (first === last) return countRows(reader, start, end);
    let count = countRows(reader, start, this.#blocks[first + 1]?.start);
    for (let i = first + 1; i < last; i++) count += (this.#blocks[i] as Block).count;
    const lastBlock = this.#blocks[last];
    return lastBlock === undefined ? count : count + countRows(reader, lastBlock.start, end);
  }

  /** Returns the run at `at` for modification, copying it first if it is shared. */
  #own(at: number): Block {
    const block = this.#blocks[at] as Block;
    if (block.owner === this.#mark) return block;
    const own: Block = { start: block.start, count: block.count, owner: this.#mark };
    this.#blocks[at] = own;
    return own;
  }

  /** The index of the run that `key` is, or would be, in. */
  #blockOf(key: Uint8Array): number {
    const last = this.#blocks[this.#lastBlock];
    const next = this.#blocks[this.#lastBlock + 1];
    if (last !== undefined && compareBytes(last.start, key) <= 0) {
      if (next === undefined || compareBytes(key, next.start) < 0) return this.#lastBlock;
    }
    let low = 0;
    let high = this.#blocks.length - 1;
    // Keys between two that share a prefix with `key` share the shorter of the two prefixes.
    let lowShared = 0;
    let highShared = 0;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      const { start } = this.#blocks[middle] as Block;
      const shared = commonPrefixBytes(start, key, Math.min(lowShared, highShared));
      if (compareBytesAt(start, 0, start.length, key, shared) <= 0) {
        low = middle;
        lowShared = shared;
      } else {
        high = middle - 1;
        highShared = shared;
      }
    }
    this.#lastBlock = low;
    return low;
  }

  #split(reader: ScanReader, at: number, block: Block): void {
    const half = block.count >>> 1;
    const cursor = reader.cursor('cur');
    let found = cursor.seek(block.start);
    for (let i = 0; found && i < half; i++) found = cursor.next();
    assert(found, 'run is shorter than its count', { count: block.count });
    const upper: Block = { start: copyBytes(cursor.key), count: block.count - half, owner: this.#mark };
    cursor.close();
    block.count = half;
    this.#blocks.splice(at + 1, 0, upper);
    this.#dirty.add(upper);
  }

  #join(at: number, block: Block): void {
    if (must(this.#blocks[at - 1], 'run before the joined one').count + block.count > JOINED_KEYS_MAX) return;
    const before = this.#own(at - 1);
    before.count += block.count;
    this.#blocks.splice(at, 1);
    this.#dirty.delete(block);
    this.#dirty.add(before);
    this.#gone.push(block.start);
  }

  #remember(main: number, key: Uint8Array, change: number): void {
    // This revision has already overflowed #deltas. Counts at earlier revisions must scan anyway, so skip its other
    // changes.
    if (main === this.#deltasSince) return;
    this.#deltas.push({ main, key: DELTA_KEYS.copyOf(key), change });
    if (this.#deltas.length <= 2 * DELTAS_MAX) return;
    // The cut may fall inside a revision, so drop the rest of that revision too.
    const since = must(this.#deltas[DELTAS_MAX - 1], 'last delta dropped').main;
    this.#deltasSince = since;
    this.#deltas = this.#deltas.slice(DELTAS_MAX).filter((delta) => delta.main > since);
  }
}

/** Walks the keys of [start, end), at most `max` of them. */
function countRows(reader: ScanReader, start: Uint8Array, end: Uint8Array | undefined, max = Infinity): number {
  const cursor = reader.cursor('cur');
  let count = 0;
  for (let found = cursor.seek(start); found && count < max; found = cursor.next()) {
    if (end !== undefined && compareBytes(cursor.key, end) >= 0) break;
    count++;
  }
  cursor.close();
  return count;
}
