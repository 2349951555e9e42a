/**
 * Range: the keys of an interval at a revision, filtered, sorted and limited as a RangeRequest specifies. See
 * etcd-behaviour §2.3. This file has the terms; range-job.ts reads a range.
 */
import { assert } from '../base/assert.ts';
import { EMPTY } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import type { ValueVisitor, Reader } from './backend.ts';
import type { Tail } from './count-index.ts';
import type { KeyVersion } from './key-index.ts';
import { encodeKeyValue } from './key-value.ts';
import type { LiveScan } from './live-scan.ts';
import type { ScanReader } from './overlay.ts';
import { encodeRevision } from './revision.ts';
import type { Snapshot } from './snapshot.ts';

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

/** Gets KeyValues one by one. */
export interface KeyValueTaker extends ValueVisitor {
  /**
   * Called before each KeyValue, and only for ranges in key order. Returning false ends the range there, and makes its
   * `count` and `more` meaningless.
   */
  takesMore?(): boolean;
  /** Replaces take() in a keys-only range, for a caller that needs the size of the values. */
  takeKey?(key: Uint8Array, version: KeyVersion): void;
}

export interface SelectedKey {
  /** Empty unless only keys are wanted: otherwise the KeyValue has it. */
  readonly key: Uint8Array;
  readonly version: KeyVersion;
}

/** What a selection needs after a key: more keys; only the count of the rest; or nothing, not even that. */
export type Demand = 'keys' | 'count' | 'nothing';

/** Makes the KeyValues of a range from the keys that its scan finds. A reader is valid during that call only. */
export interface Selection {
  /** Stays empty if a visitor receives the KeyValues. */
  readonly kvs: Uint8Array[];
  readonly more: boolean;
  /** Whether take() may stop demanding keys because of the query's limit. */
  readonly isLimited: boolean;
  /** See RangeJob.heldBytes. */
  readonly heldBytes: number;
  /** Set by the job for each step. Once it returns true, the selection may leave values to be fetched later. */
  isEnough?: (() => boolean) | undefined;
  /** Called with each live key, in key order, while the selection demands keys. */
  take(scan: LiveScan, reader: Reader): Demand;
  /** Returns the work that remains after the scan, if any. */
  endScan(reader: Reader): RemainingWork | undefined;
  close(): void;
}

export interface RemainingWork {
  readonly isDone: boolean;
  /** Does up to `units` of work, and returns how many it did, at least 1. */
  work(units: number, reader: Reader): number;
}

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

export function hasFilters(query: RangeQuery): boolean {
  return (
    query.minModRevision !== 0 ||
    query.maxModRevision !== 0 ||
    query.minCreateRevision !== 0 ||
    query.maxCreateRevision !== 0
  );
}

export function passes(query: RangeQuery, { main, createRevision }: KeyVersion): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = query;
  return (
    (minModRevision === 0 || main >= minModRevision) &&
    (maxModRevision === 0 || main <= maxModRevision) &&
    (minCreateRevision === 0 || createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision)
  );
}

export function withoutValue(key: Uint8Array, version: KeyVersion): Uint8Array {
  return encodeKeyValue(key, version.createRevision, version.main, version.version, EMPTY, version.lease);
}
