/**
 * The durable, ordered key-value store below MVCC. Two adapters: LMDB and memory, held to one conformance suite.
 * Keys are byte strings of any length (the empty one excepted), values byte strings of any length; order is memcmp order.
 */
import type { DamagedDataError } from '../base/damage.ts';

/**
 * rev      17- or 18-byte revision key (see revision.ts)  -> mvccpb.KeyValue bytes; exactly etcd's bucket `key`
 * cur      user key                                       -> where its newest live version is (see key-index.ts)
 * hist     escaped user key + inverted revision           -> one row per version, newest first (see key-index.ts)
 * runs     first key of a run of live keys                -> how many there are (see count-index.ts)
 * leaseKeys  8-byte lease id + user key                   -> empty; the keys attached to a lease
 * meta, lease, alarm, cluster, members, membersRemoved, auth, authUsers, authRoles: as etcd's buckets of that name
 *
 * A table's position in this list is its number on disk, so new tables go at the end.
 */
export const TABLES = [
  'rev',
  'cur',
  'hist',
  'runs',
  'leaseKeys',
  'meta',
  'lease',
  'alarm',
  'cluster',
  'members',
  'membersRemoved',
  'auth',
  'authUsers',
  'authRoles',
] as const;
/** Table `journal` belongs to the storage format (storage/database/journal.ts). MVCC neither reads nor writes it. */
export const ALL_TABLES = [...TABLES, 'journal'] as const;
export type Table = (typeof ALL_TABLES)[number];
/** The tables that index `rev`. etcd keeps their content in memory. */
export const INDEX_TABLES: ReadonlySet<Table> = new Set(['cur', 'hist', 'runs', 'leaseKeys']);

/** Whether etcd stores this table too, so that its rows count against the quota. */
export function isDataTable(table: Table): boolean {
  return table !== 'journal' && !INDEX_TABLES.has(table);
}

/** Moves over the rows of one table in key order. Invalid once its view is closed. */
export interface Cursor {
  /** Goes to the first row with key >= `key` and returns whether there is one. */
  seek(key: Uint8Array): boolean;
  /** Goes to the next row; false at the end. Only after a seek or next that returned true. */
  next(): boolean;
  /** The current row. Its bytes are the caller's: they are never changed or reused afterwards. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /**
   * Zero-copy access to `value`, for callers that only inspect it or copy it elsewhere. Long scans then create no
   * garbage.
   */
  visitValue(visitor: ValueVisitor): void;
  /** Likewise for the key. */
  visitKey(visitor: ValueVisitor): void;
  /** As compareBytes(this.key, key), without a copy of this one. */
  compareKey(key: Uint8Array): number;
  /**
   * Visits the current row and those after it that are stored with it, all below `before`. Returns their number, and
   * stays on the last. After 0, the caller must visit the current row itself.
   */
  visitShortRows?(visitor: RowVisitor, before?: Uint8Array): number;
  /** As value.length, without verifying or copying the value. */
  valueBytes?(): number;
}

/** As ValueVisitor, for a key that its value follows directly. */
export interface RowVisitor {
  takeRow(bytes: Uint8Array, keyStart: number, valueStart: number, end: number): void;
}

/**
 * Receives a value without a copy. `bytes` from `start` to `end` are valid only during the call, and only until the
 * visitor reads any table.
 */
export interface ValueVisitor {
  take(bytes: Uint8Array, start: number, end: number): void;
}

/** Point reads and scans of the tables. */
export interface Reader {
  get(table: Table, key: Uint8Array): Uint8Array | undefined;
  /** Zero-copy variant of get: passes the value to `visitor`. Returns false if there is no such row. */
  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean;
  cursor(table: Table): Cursor;
  /** The last row with key < `before` (undefined: the last row of the table). */
  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined;
}

/** A consistent view of one commit, unaffected by later ones. It pins old pages, so close it promptly. */
export interface BackendView extends Reader {
  close(): void;
}

/** What one commit changes. Later operations on a key win over earlier ones. */
export interface Batch {
  /** How many operations there are. */
  readonly size: number;
  /** Whether a caller waits for the commit. If not, the backend prepares it slowly, leaving the thread to other work. */
  readonly isAwaited?: (() => boolean) | undefined;
  /** Returns a new iterator over all operations. */
  operations(): Operations;
}

/** Iterates over the operations of a batch, so that the backend can pause between them. */
export interface Operations {
  /** Advances to the next operation, or initially to the first. Returns false at the end. */
  next(): boolean;
  /** The current operation; an undefined value deletes the row. */
  readonly table: Table;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** Wraps `operations` with a different `next`. */
export function steppedBy(operations: Operations, next: () => boolean): Operations {
  return {
    next,
    get table() {
      return operations.table;
    },
    get key() {
      return operations.key;
    },
    get value() {
      return operations.value;
    },
  };
}

/** A batch that is put together operation by operation. */
export class WriteBatch implements Batch {
  readonly tables: Table[] = [];
  readonly keys: Uint8Array[] = [];
  /** undefined deletes the row. */
  readonly values: (Uint8Array | undefined)[] = [];

  get size(): number {
    return this.keys.length;
  }

  put(table: Table, key: Uint8Array, value: Uint8Array): void {
    this.tables.push(table);
    this.keys.push(key);
    this.values.push(value);
  }

  delete(table: Table, key: Uint8Array): void {
    this.tables.push(table);
    this.keys.push(key);
    this.values.push(undefined);
  }

  operations(): Operations {
    let at = -1;
    const { tables, keys, values } = this;
    return {
      next: () => ++at < keys.length,
      get table() {
        return tables[at] as Table;
      },
      get key() {
        return keys[at] as Uint8Array;
      },
      get value() {
        return values[at];
      },
    };
  }
}

/** A commit failed without effect and may be retried: the disk is full, or a thin-provisioned volume got no blocks. */
export class NoSpaceError extends Error {
  override readonly name = 'NoSpaceError';
}

/** The free pages that no reader pinned when they were listed. What later commits have written is deducted. */
export interface FreePages {
  /** How many of their bytes can hold values of up to this size. */
  bytesFor(valueBytes: number): number;
  /** Smaller values may be stored together, as one value of up to this size. */
  readonly sharedBytesMax: number;
}

export interface Backend {
  /** Sees every commit whose `done` was called. */
  view(): BackendView;
  /**
   * Applies the batch atomically, and calls `done` without an error once it is durable. The caller must wait for `done`
   * before the next commit. After a NoSpaceError nothing has changed, and the same batch may be committed again. After
   * any other error the backend is unusable.
   */
  commit(batch: Batch, done: (error: Error | undefined) => void): void;
  /** Bytes allocated on disk. */
  sizeBytes(): number;
  /** Bytes allocated less those free for reuse. */
  sizeInUseBytes(): number;
  /** May read the disk. Returns undefined during a commit, and if the read fails. */
  freePages?(): FreePages | undefined;
  /** The part of the bytes in use that counts against the quota: the rows of the data tables (isDataTable). */
  dataBytes(): number;
  /**
   * Rewrites the store without its free pages, while reads go on. The caller commits nothing until `done`. Views opened
   * before stay valid until closed. If `check` fails, the store stays unchanged.
   */
  defragment(done: (error: Error | undefined) => void, check?: CopyCheck): void;
  /**
   * Aborts a defragmentation and leaves the store unchanged. Commits may resume at once. `done` gets an error once the
   * copy is removed. Returns false if it is too late to abort, or aborting is not possible.
   */
  abortDefragment?(): boolean;
  /** After every view is closed. */
  close(): void;
}

/**
 * The backend's file as of one commit, unaffected by later ones. Its bytes form a complete database. It pins old pages,
 * as a view does.
 */
export interface BackendImage {
  /** A view of the same commit. */
  readonly view: BackendView;
  readonly sizeBytes: number;
  /** Fills `into`. */
  read(into: Uint8Array, position: number): void;
  /** Also closes the view. */
  close(): void;
}

/** A backend that is stored on disk and can be replaced by another. */
export interface StoredBackend extends Backend {
  /** Set by the owner. Called whenever a read or a commit meets damaged data, before it fails. */
  onDamage?: ((error: DamagedDataError) => void) | undefined;
  /** Identifies the format of this backend's images. A backend with the same value can open them. */
  readonly imageForm: string;
  /** The final size of the copy of a running defragmentation. 0: there is none. */
  copyBytes?(): number;
  /** Loads a cold file into the page cache in the background, if it fits. Not while a commit is under way. */
  warmUp?(done: (readBytes: number) => void): void;
  /** Not while a commit is under way. */
  image(): BackendImage;
  /**
   * Atomically switches to the closed backend at `path`, which must be on the same disk. The switch is durable when
   * `done` is called. Views opened earlier stay valid until closed. The caller commits nothing until `done`. An error
   * changes nothing.
   */
  replaceBy(path: string, done: (error: Error | undefined) => void): void;
}

/** Checks the closed, durable copy that a defragmentation has made, before it replaces the store's file. */
export type CopyCheck = (
  path: string,
  done: (error: Error | undefined) => void,
  /** Registers what ends the check early, so that an abandoned copy returns its space. */
  onAbort?: (cancel: () => void) => void,
) => void;
