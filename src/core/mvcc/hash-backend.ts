/** Maintenance.Hash: a checksum over all of the database as etcd would hold it. */
import { assert } from '../base/assert.ts';
import { utf8Encode } from '../base/utf8.ts';
import type { Job } from '../ports/job.ts';
import type { Table } from './backend.ts';
import { Checksum, hashRow } from './visitors.ts';
import { APPLIED, CURRENT_REVISION, MEMBER_IDENTITY } from './meta.ts';
import type { ScanCursor } from './overlay.ts';
import type { RangeSource } from './range.ts';
import type { Snapshot } from './snapshot.ts';

/** etcd's buckets in byte order of their names, and the tables that hold their rows. */
const BUCKETS: readonly (readonly [string, Table])[] = [
  ['alarm', 'alarm'],
  ['auth', 'auth'],
  ['authRoles', 'authRoles'],
  ['authUsers', 'authUsers'],
  ['cluster', 'cluster'],
  ['key', 'rev'],
  ['lease', 'lease'],
  ['members', 'members'],
  ['members_removed', 'membersRemoved'],
  ['meta', 'meta'],
];

/** Rows of `meta` that etcd leaves out because they may differ between members, and those that etcd does not have. */
const IGNORED_META = [
  ...[APPLIED.term, APPLIED.index, APPLIED.storageVersion].map(utf8Encode),
  CURRENT_REVISION,
  MEMBER_IDENTITY,
];

const FIRST_KEY = new Uint8Array([0]);

export interface BackendHash {
  readonly hash: number;
  /** The store's current revision at the first step. */
  readonly revision: number;
}

/** Hashes in slices. The first step pins the state that is hashed. */
export class BackendHashJob implements Job<BackendHash> {
  readonly #source: RangeSource;
  #snapshot: Snapshot | undefined;
  #revision = 0;
  #bucket = 0;
  /** On the last row done of the current bucket; undefined before its first. */
  #cursor: ScanCursor | undefined;
  readonly #checksum = new Checksum();

  constructor(source: RangeSource) {
    this.#source = source;
  }

  step(units: number): boolean {
    if (this.#snapshot === undefined) {
      this.#snapshot = this.#source.pin();
      this.#revision = this.#source.currentRev;
    }
    for (let left = units; left > 0; left--) {
      const bucket = BUCKETS[this.#bucket];
      if (bucket === undefined) break;
      this.#hashRow(this.#snapshot, ...bucket);
    }
    return this.#bucket === BUCKETS.length;
  }

  result(): BackendHash {
    assert(this.#bucket === BUCKETS.length, 'result of an unfinished hash');
    return { hash: this.#checksum.value, revision: this.#revision };
  }

  close(): void {
    this.#cursor?.close();
    this.#cursor = undefined;
    this.#snapshot?.release();
    this.#snapshot = undefined;
  }

  #hashRow(snapshot: Snapshot, name: string, table: Table): void {
    let found: boolean;
    if (this.#cursor === undefined) {
      const bytes = utf8Encode(name);
      this.#checksum.take(bytes, 0, bytes.length);
      this.#cursor = snapshot.cursor(table);
      found = this.#cursor.seek(FIRST_KEY);
    } else {
      found = this.#cursor.next();
    }
    if (!found) {
      this.#cursor.close();
      this.#cursor = undefined;
      this.#bucket++;
      return;
    }
    const row = this.#cursor;
    if (table === 'meta' && IGNORED_META.some((ignored) => row.compareKey(ignored) === 0)) return;
    hashRow(row, this.#checksum);
  }
}
