/**
 * The durable, ordered key-value store below MVCC. Two adapters: LMDB and memory, held to one conformance suite.
 * Keys are byte strings of any length (the empty one excepted), values byte strings of any length; order is memcmp order.
 */

/**
 * rev      17- or 18-byte revision key (see revision.ts)  -> mvccpb.KeyValue bytes; exactly etcd's bucket `key`
 * cur      user key                                       -> where its newest live version is (see key-index.ts)
 * hist     escaped user key + inverted revision           -> one row per version, newest first (see key-index.ts)
 * blocks   first key of a run of live keys                -> how many there are (see count-index.ts)
 * leaseKeys  8-byte lease id + user key                   -> empty; the keys attached to a lease
 * meta, lease, alarm, cluster, members, membersRemoved, auth, authUsers, authRoles: as etcd's buckets of that name
 */
export const TABLES = [
  'rev',
  'cur',
  'hist',
  'blocks',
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
export type Table = (typeof TABLES)[number];

/** Moves over the rows of one table in key order. Invalid once its view is closed. */
export interface Cursor {
  /** Goes to the first row with key >= `key` and returns whether there is one. */
  seek(key: Uint8Array): boolean;
  /** Goes to the next row; false at the end. Only after a seek or next that returned true. */
  next(): boolean;
  /** The current row. Its bytes are the caller's: they are never changed or reused afterwards. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** As `value`, for values that are only looked at or copied somewhere else: walks over many rows leave no garbage. */
  visitValue(visitor: ValueVisitor): void;
  /** Likewise for the key. */
  visitKey(visitor: ValueVisitor): void;
  /** As compareBytes(this.key, key), without a copy of this one. */
  compareKey(key: Uint8Array): number;
}

/** Gets a value without owning it: `bytes` from `start` to `end` are valid during the call only. */
export interface ValueVisitor {
  take(bytes: Uint8Array, start: number, end: number): void;
}

/** Point reads and scans of the tables. */
export interface Reader {
  get(table: Table, key: Uint8Array): Uint8Array | undefined;
  /** As get, for values that are only copied somewhere else; false when there is no such row. */
  lend(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean;
  cursor(table: Table): Cursor;
  /** The last row with key < `before` (undefined: the last row of the table). */
  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined;
}

/** Reads that all see one commit, whatever is committed meanwhile. Pins old pages: close it, and soon. */
export interface BackendView extends Reader {
  close(): void;
}

/** What one commit changes. Later operations on a key win over earlier ones. */
export interface Batch {
  /** How many operations there are. */
  readonly size: number;
  /**
   * In these tables the batch only puts rows, each behind all that the table holds by then. A store that is told so need not look for
   * their places.
   */
  readonly inOrder?: ReadonlySet<Table> | undefined;
  /** Whether somebody waits for the commit. Where nobody does, a store makes it ready at leisure: others have work on the same thread. */
  readonly isAwaited?: (() => boolean) | undefined;
  /** All of them, from the first; each call begins anew. */
  operations(): Operations;
}

/** Goes over the operations of a batch one by one, so that whoever commits it can stop in between. */
export interface Operations {
  /** Goes to the next operation, at first to the first; false when there are no more. */
  next(): boolean;
  /** The current operation; an undefined value deletes the row. */
  readonly table: Table;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** The same operations, gone over by `next`. */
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

/** The disk took a commit not at all. It may do so later: it is full, or a volume that is given its blocks one by one got none. */
export class NoSpaceError extends Error {
  override readonly name = 'NoSpaceError';
}

export interface Backend {
  /** Sees every commit whose `done` was called. */
  view(): BackendView;
  /**
   * Applies the batch atomically; `done` is called without an error once it is durable. One at a time: not before the
   * previous `done`. After a NoSpaceError all is as before, and the same batch may be committed again; after any other error the
   * backend is unusable.
   *
   * A backend that copies what it writes calls `onTaken` when it needs the batch no more. From then on one more may be committed before
   * `done`; it fails with the same error when the first does.
   */
  commit(batch: Batch, done: (error: Error | undefined) => void, onTaken?: () => void): void;
  /** Bytes allocated on disk. */
  sizeBytes(): number;
  /** Bytes allocated less those free for reuse. */
  sizeInUseBytes(): number;
  /**
   * Rewrites the store without its free pages, while reads go on. The caller commits nothing until `done`. Views opened
   * before stay valid until closed.
   */
  defragment(done: (error: Error | undefined) => void): void;
  /**
   * Leaves the store as it is: commits may go on at once, and `done` gets an error when the copy has ended, which goes on by itself. False
   * where it is too late for that, or cannot be done.
   */
  giveUpDefragment?(): boolean;
  /** After every view is closed. */
  close(): void;
}

/**
 * The file of a backend as one commit left it, whatever is committed since: what it reads is a whole database. Pins old pages as a view
 * does.
 */
export interface BackendImage {
  /** The same commit. */
  readonly view: BackendView;
  readonly sizeBytes: number;
  /** Fills `into`. */
  read(into: Uint8Array, position: number): void;
  /** The view goes with it. */
  close(): void;
}

/** A backend with a place on a disk, in which another one can be put. */
export interface StoredBackend extends Backend {
  /** Names the images that this backend makes. One that makes the same can open them. */
  readonly imageForm: string;
  /** Not while a commit is under way. */
  image(): BackendImage;
  /**
   * Goes over to the backend that was made, and closed, at `path` on the same disk: in one step, and durably when `done` is
   * called. Views opened before stay valid until closed. The caller commits nothing until `done`. An error leaves everything
   * as it was.
   */
  replaceBy(path: string, done: (error: Error | undefined) => void): void;
}
