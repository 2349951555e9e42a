/**
 * Builds the indexes that etcd does not store from the rows of table `rev`, when an etcd database is imported. Versions
 * are collected, sorted and written by key. If they do not fit in memory this takes several runs, each of which may
 * touch any key.
 */
import { concatBytes, EMPTY } from '../base/bytes.ts';
import type { Operations, Table } from './backend.ts';
import { RunCutter, runLength, type Run } from './count-index.ts';
import { encodeHistTombstone, histKeyOfPointer, histOfPointer, pointerLease, type KeyVersion } from './key-index.ts';
import { VersionSorter, type SortedVersions } from './version-sorter.ts';

const RUN_BYTES_MAX = 96 * 1024 * 1024;

export class IndexBuilder {
  readonly #sorter = new VersionSorter();
  readonly #runBytesMax: number;
  #hasRun = false;
  /** The sorter's contents have already been returned as rows. */
  #isTaken = false;

  constructor(runBytesMax = RUN_BYTES_MAX) {
    this.#runBytesMax = runBytesMax;
  }

  /** Adds the version in a row of table `rev`. Call in table order. The key is in `bytes` from `keyStart` to `keyEnd`. */
  add(bytes: Uint8Array, keyStart: number, keyEnd: number, version: KeyVersion, isTombstone: boolean): void {
    if (this.#isTaken) this.#sorter.clear();
    this.#isTaken = false;
    this.#sorter.add(bytes, keyStart, keyEnd, version, isTombstone);
  }

  /** Whether `rows` has to be called before more is added. */
  get isFull(): boolean {
    return !this.#isTaken && this.#sorter.bytes >= this.#runBytesMax;
  }

  /** Whether an earlier run has written rows. The next run then inserts between them, and deletes some. */
  get hasRun(): boolean {
    return this.#hasRun;
  }

  /**
   * The versions added since the last call, as rows of `cur` and `hist`, each table in key order. LiveIndexJob builds
   * the other indexes. The iterator and its rows stay valid until the next `add`.
   */
  rows(): Operations {
    this.#isTaken = true;
    const { hasRun } = this;
    this.#hasRun = true;
    return new IndexRows(this.#sorter, hasRun, undefined);
  }

  /** The rows of every index. Only if all versions fit into one run. The rows of `leaseKeys` come last, unsorted. */
  allRows(): Operations {
    this.#isTaken = true;
    this.#hasRun = true;
    return new IndexRows(this.#sorter, false, new RunCutter());
  }
}

/** Produces the rows one by one. There may be millions, so it allocates no row objects. */
class IndexRows implements Operations {
  table: Table = 'hist';
  key = EMPTY;
  value: Uint8Array | undefined;
  readonly #versions: SortedVersions;
  readonly #hasRun: boolean;
  /** undefined: only rows of `cur` and `hist` are made. */
  readonly #runs: RunCutter | undefined;
  /** The version whose `hist` row was just produced also needs a row in `cur`. */
  #isCurrent = false;
  /** A completed run of keys, whose row of `runs` comes next. */
  #run: Run | undefined;
  /** A second pass over the versions, for `leaseKeys`. */
  readonly #leased: SortedVersions;
  #hasLease = false;
  #isEnded = false;

  constructor(sorter: VersionSorter, hasRun: boolean, runs: RunCutter | undefined) {
    this.#versions = sorter.sorted();
    this.#leased = sorter.sorted();
    this.#hasRun = hasRun;
    this.#runs = runs;
  }

  next(): boolean {
    if (this.#run !== undefined) {
      const { start, count } = this.#run;
      this.#run = undefined;
      return this.#put('runs', start, runLength(count));
    }
    const versions = this.#versions;
    if (this.#isCurrent) return this.#nextCurrent(versions);
    if (!versions.next()) return this.#runs !== undefined && this.#nextAtEnd(this.#runs);
    const { key, pointer, isTombstone, isNewest } = versions;
    // Only etcdutl's --bump-revision writes a version with an empty key. It is not a live key, but hashes include it.
    this.#isCurrent = isNewest && key.length > 0 && (!isTombstone || this.#hasRun);
    const value = isTombstone ? encodeHistTombstone() : histOfPointer(pointer);
    return this.#put('hist', histKeyOfPointer(key, pointer), value);
  }

  #nextCurrent({ key, pointer, isTombstone }: SortedVersions): boolean {
    this.#isCurrent = false;
    if (isTombstone) return this.#put('cur', key, undefined);
    this.#run = this.#runs?.add(key);
    this.#hasLease ||= pointerLease(pointer) !== undefined;
    return this.#put('cur', key, pointer);
  }

  #nextAtEnd(runs: RunCutter): boolean {
    if (!this.#isEnded) {
      this.#isEnded = true;
      this.#run = runs.end();
      return this.next();
    }
    while (this.#hasLease && this.#leased.next()) {
      const { key, pointer, isTombstone, isNewest } = this.#leased;
      const lease = isTombstone || !isNewest ? undefined : pointerLease(pointer);
      if (lease !== undefined) return this.#put('leaseKeys', concatBytes(lease, key), EMPTY);
    }
    return false;
  }

  #put(table: Table, key: Uint8Array, value: Uint8Array | undefined): true {
    this.table = table;
    this.key = key;
    this.value = value;
    return true;
  }
}
