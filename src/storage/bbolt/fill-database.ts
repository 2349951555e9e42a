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

/** Reports progress, from 0 to 1. */
export type FillProgress = (doneShare: number) => void;

/** Reading etcd's file takes about this share of the time. */
const READING_SHARE = 0.6;

/**
 * Fills an empty backend. Durable when it resolves, if the backend's commits are. Rejects with DatabaseError if the
 * database is damaged.
 */
export async function fillDatabase(
  reader: DatabaseReader,
  backend: Backend,
  onProgress: FillProgress = () => {},
): Promise<void> {
  const buckets = reader.buckets();
  if (!buckets.has('key') || !buckets.has('meta')) throw new DatabaseError('not a database of etcd');
  const index = new IndexBuilder();
  const stream = new RowStream(new StoredRows(reader, buckets, index));
  while (!stream.isOver) {
    await stream.commitSome(backend);
    if (index.isFull) await commitAll(backend, index.rows());
    onProgress(Math.min(1, reader.pagesRead / reader.pages) * READING_SHARE);
  }
  if (index.hasRun) {
    await commitAll(backend, index.rows());
    onProgress(0.9);
    await indexLiveKeys(backend);
  } else {
    await commitAll(backend, index.allRows());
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

async function commitAll(backend: Backend, rows: Operations): Promise<void> {
  const stream = new RowStream(rows);
  while (!stream.isOver) await stream.commitSome(backend);
}

/** Produces rows lazily while they are committed. Collecting them in batches first would dominate garbage collection. */
class RowStream {
  readonly #rows: Operations;
  #isOver = false;
  #error: unknown;

  constructor(rows: Operations) {
    this.#rows = rows;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Commits the next few megabytes. Rejects with any error thrown while producing the rows. */
  async commitSome(backend: Backend): Promise<void> {
    // Its size does not matter, as long as it is not 0.
    await commit(backend, { size: 1, operations: () => this.#operations() });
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
