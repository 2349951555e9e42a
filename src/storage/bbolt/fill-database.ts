/** Converts an etcd database to quorate's: a snapshot from a leader, or the database in an etcd data directory. */
import { EMPTY } from '../../base/bytes.ts';
import { steppedBy, WriteBatch, type Backend, type Batch, type Operations, type Table } from '../../mvcc/backend.ts';
import { IndexBuilder } from '../../mvcc/index-builder.ts';
import { LiveIndexJob } from '../../mvcc/live-index-job.ts';
import { WriteBuffer } from '../../mvcc/write-buffer.ts';
import { DatabaseError, type DatabaseReader } from './database-reader.ts';
import type { LeafPage } from './pages.ts';
import { BUCKETS } from './snapshot-job.ts';
import { VersionRow } from './version-row.ts';

const BATCH_BYTES = 8 * 1024 * 1024;
/** What a row takes besides its key and value. */
const ROW_BYTES = 40;
const LIVE_UNITS = 4096;
const BUFFER_BYTES = 8 * 1024 * 1024;

const ETCDS_IN_ORDER: ReadonlySet<Table> = new Set(BUCKETS.map(({ table }) => table));
const INDEXES_IN_ORDER: ReadonlySet<Table> = new Set(['hist', 'cur', 'blocks']);
const NONE_IN_ORDER: ReadonlySet<Table> = new Set();

/** Reports progress, from 0 to 1. */
export type FillProgress = (doneShare: number) => void;

/** Reading etcd's file takes about this share of the time. */
const READING_SHARE = 0.6;

/** The destination, which must be empty. */
export interface EmptyStore {
  /** Same contract as Backend.commit. */
  commit(batch: Batch, done: (error: Error | undefined) => void, onTaken: () => void): void;
  /** Returns a readable and writable backend with all committed rows. */
  backend(): Backend;
}

/** Durable when it resolves, if the store's commits are. Rejects with DatabaseError where the database is damaged. */
export async function fillDatabase(
  reader: DatabaseReader,
  store: EmptyStore,
  onProgress: FillProgress = () => {},
): Promise<void> {
  const buckets = reader.buckets();
  if (!buckets.has('key') || !buckets.has('meta')) throw new DatabaseError('not a database of etcd');
  const index = new IndexBuilder();
  const commits = new Commits(store);
  const stream = new RowStream(new StoredRows(reader, buckets, index), ETCDS_IN_ORDER);
  while (!stream.isOver) {
    await stream.commitSome(commits);
    if (index.isFull) await commitRun(commits, index);
    onProgress(Math.min(1, reader.pagesRead / reader.pages) * READING_SHARE);
  }
  if (index.hasRun) {
    await commitRun(commits, index);
    await commits.end();
    onProgress(0.9);
    await indexLiveKeys(store.backend());
  } else {
    await commitAll(commits, new RowStream(index.allRows(), INDEXES_IN_ORDER));
    await commits.end();
  }
  onProgress(1);
}

/** Iterates over the rows of etcd's buckets, as puts into the corresponding tables. */
class StoredRows implements Operations {
  table: Table = 'rev';
  key = EMPTY;
  value = EMPTY;
  readonly #reader: DatabaseReader;
  readonly #buckets: ReadonlyMap<string, Uint8Array>;
  readonly #index: IndexBuilder;
  readonly #version = new VersionRow();
  /** Number of buckets started. */
  #begun = 0;
  #leaves: Iterator<LeafPage> = [][Symbol.iterator]();
  #leaf: LeafPage | undefined;
  #row = 0;

  constructor(reader: DatabaseReader, buckets: ReadonlyMap<string, Uint8Array>, index: IndexBuilder) {
    this.#reader = reader;
    this.#buckets = buckets;
    this.#index = index;
  }

  next(): boolean {
    while (this.#leaf === undefined || this.#row === this.#leaf.count) if (!this.#nextLeaf()) return false;
    const leaf = this.#leaf;
    const row = this.#row++;
    this.key = leaf.key(row);
    this.value = leaf.value(row);
    if (this.table !== 'rev') return true;
    const version = this.#version;
    version.readRow(leaf, row);
    this.#index.add(leaf.page, version.keyStart, version.keyEnd, version, version.isTombstone);
    return true;
  }

  #nextLeaf(): boolean {
    this.#row = 0;
    const { done, value } = this.#leaves.next();
    this.#leaf = done === true ? undefined : value;
    return done !== true || this.#nextBucket();
  }

  #nextBucket(): boolean {
    const next = BUCKETS[this.#begun];
    if (next === undefined) return false;
    this.#begun++;
    this.table = next.table;
    const bucket = this.#buckets.get(next.name);
    this.#leaves = (bucket === undefined ? [] : this.#reader.leaves(bucket))[Symbol.iterator]();
    return true;
  }
}

/** Commits one run of index rows. Only the first run can be appended, because the tables are still empty then. */
function commitRun(commits: Commits, index: IndexBuilder): Promise<void> {
  const inOrder = index.hasRun ? NONE_IN_ORDER : INDEXES_IN_ORDER;
  return commitAll(commits, new RowStream(index.rows(), inOrder));
}

async function commitAll(commits: Commits, stream: RowStream): Promise<void> {
  while (!stream.isOver) await stream.commitSome(commits);
}

/** Pipelines commits: the next batch is produced while the previous one is written. */
class Commits {
  readonly #store: EmptyStore;
  #last: Promise<void> = Promise.resolve();

  constructor(store: EmptyStore) {
    this.#store = store;
  }

  /** Resolves when the next batch may be submitted. Rejects if this commit or the previous one failed. */
  async next(batch: Batch): Promise<void> {
    const before = this.#last;
    await new Promise<void>((resolve, reject) => {
      this.#last = new Promise((written, failed) => {
        const done = (error: Error | undefined): void => {
          if (error === undefined) {
            written();
            resolve();
          } else {
            failed(error);
            reject(error);
          }
        };
        this.#store.commit(batch, done, resolve);
      });
      // The next call, or end(), awaits the promise and throws its error.
      this.#last.catch(() => {});
    });
    await before;
  }

  /** Resolves when all are durable. */
  end(): Promise<void> {
    return this.#last;
  }
}

/** Produces rows lazily while they are committed. Collecting them in batches first would dominate garbage collection. */
class RowStream {
  readonly #rows: Operations;
  readonly #inOrder: ReadonlySet<Table>;
  #isOver = false;
  #error: unknown;

  /** `inOrder`: the tables whose rows come in order, while nothing else is in the table. */
  constructor(rows: Operations, inOrder: ReadonlySet<Table>) {
    this.#rows = rows;
    this.#inOrder = inOrder;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Commits the next few megabytes. Rejects with any error thrown while producing the rows. */
  async commitSome(commits: Commits): Promise<void> {
    // Its size does not matter, as long as it is not 0.
    await commits.next({ size: 1, inOrder: this.#inOrder, operations: () => this.#operations() });
    if (this.#error !== undefined) throw this.#error;
  }

  #operations(): Operations {
    const rows = this.#rows;
    let bytes = 0;
    return steppedBy(rows, () => {
      if (bytes >= BATCH_BYTES || !this.#next()) return false;
      bytes += rows.key.length + (rows.value?.length ?? 0) + ROW_BYTES;
      return true;
    });
  }

  /** An error ends the batch and is saved for commitSome, so that it is not mistaken for a backend failure. */
  #next(): boolean {
    try {
      if (this.#rows.next()) return true;
    } catch (error) {
      this.#error = error;
    }
    this.#isOver = true;
    return false;
  }
}

/** Puts single rows into a backend; durable when it resolves. */
export function putRows(
  backend: Backend,
  table: Table,
  rows: Iterable<readonly [Uint8Array, Uint8Array]>,
): Promise<void> {
  const batch = new WriteBatch();
  for (const [key, value] of rows) batch.put(table, key, value);
  return commit(backend, batch);
}

async function indexLiveKeys(backend: Backend): Promise<void> {
  const buffer = new WriteBuffer(backend);
  const job = new LiveIndexJob(buffer);
  const flush = async (): Promise<void> => {
    const batch = buffer.beginFlush();
    if (batch === undefined) return;
    await commit(backend, batch);
    buffer.endFlush();
  };
  try {
    while (!job.step(LIVE_UNITS)) if (buffer.bytes > BUFFER_BYTES) await flush();
    job.close();
    await flush();
  } finally {
    buffer.close();
  }
}

/** Durable when it resolves. */
export function commit(backend: Backend, batch: Batch): Promise<void> {
  if (batch.size === 0) return Promise.resolve();
  return new Promise((resolve, reject) => {
    backend.commit(batch, (error) => (error === undefined ? resolve() : reject(error)));
  });
}
