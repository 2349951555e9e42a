/** Snapshots of the database in etcd's own file format, written beside the database first because a stream begins with what is known last. */
import { createHash } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import type { WriteBuffer } from '../../mvcc/write-buffer.ts';
import type { Clock } from '../../ports/clock.ts';
import type { File, FileSystem } from '../../ports/file-system.ts';
import type { Job } from '../../ports/job.ts';
import type { Histogram } from '../../ports/metrics.ts';
import type { JobRunner } from '../../server/job-runner.ts';
import type { DatabaseSnapshot, SnapshotSource } from '../../server/state/snapshot-source.ts';
import type { DiskUse } from '../disk-use.ts';
import { filePieces } from '../file-pieces.ts';
import { SnapshotFileJob } from './snapshot-file-job.ts';
import type { MetaRows } from './snapshot-job.ts';

const CHUNK_BYTES = 32 * 1024;
/** They share a write to the socket. */
const CHUNKS_PER_TURN = 4;
const PIECE_BYTES = 256 * 1024;
const SUFFIX = '.snapshot.tmp';

export interface DatabaseSnapshotsParts {
  readonly files: FileSystem;
  /** Where the temporary file goes: on the volume of the database. */
  readonly dir: string;
  readonly buffer: WriteBuffer;
  readonly jobs: JobRunner;
  readonly clock: Clock;
  readonly diskUse: DiskUse;
  /** The rows of bucket `meta` that must match the state pinned in the same step. */
  readonly meta: () => MetaRows;
  /** Version of the storage schema; empty where the database does not say. */
  readonly version: () => string;
  /** Has another thread write the copy, or runs `job`, which does the same here. Default: the latter. */
  readonly elsewhere?: ((job: Job<number>, path: string, meta: MetaRows) => Promise<number>) | undefined;
  /** From the start of a copy until it is passed on. */
  readonly seconds?: Histogram | undefined;
}

export class DatabaseSnapshots implements SnapshotSource {
  readonly #parts: DatabaseSnapshotsParts;
  #next = 1;

  /** Removes what a killed process left behind. */
  constructor(parts: DatabaseSnapshotsParts) {
    this.#parts = parts;
    for (const name of parts.files.list(parts.dir)) {
      if (name.endsWith(SUFFIX)) parts.files.remove(`${parts.dir}/${name}`);
    }
  }

  async open(): Promise<DatabaseSnapshot> {
    const { files, dir, clock, diskUse, version, seconds } = this.#parts;
    const startMs = clock.monotonicMs();
    const path = `${dir}/${this.#next++}${SUFFIX}`;
    let file: File | undefined;
    const close = (): void => {
      seconds?.observe((clock.monotonicMs() - startMs) / 1000);
      file?.close();
      diskUse.begin();
      // Where it fails, the next start removes it.
      files.removeAsync(path, () => diskUse.end());
    };
    diskUse.begin();
    try {
      const schema = version();
      const sizeBytes = await this.#write(path);
      file = files.open(path, 'read');
      return new OpenSnapshot(file, sizeBytes, schema, clock, close);
    } catch (error) {
      close();
      throw error;
    } finally {
      diskUse.end();
    }
  }

  /** Makes one where it is to stay, with its hash behind it: without a second copy for the time of the first. Durable when it resolves. */
  async save(path: string): Promise<void> {
    const { files, clock } = this.#parts;
    const sizeBytes = await this.#write(path);
    const file = files.open(path, 'write');
    try {
      const hash = createHash('sha256');
      for await (const piece of piecesOf(file, sizeBytes, PIECE_BYTES, clock)) hash.update(piece);
      file.write(hash.digest(), sizeBytes);
      file.sync();
    } finally {
      file.close();
    }
  }

  /** The state of the moment in which it is called; resolves with its size. */
  #write(path: string): Promise<number> {
    const { files, buffer, jobs, meta, elsewhere } = this.#parts;
    const rows = meta();
    const job = new SnapshotFileJob(files, path, buffer.pin(), rows);
    return elsewhere === undefined ? jobs.run(job) : elsewhere(job, path, rows);
  }
}

class OpenSnapshot implements DatabaseSnapshot {
  readonly sizeBytes: number;
  readonly version: string;
  readonly close: () => void;
  readonly #file: File;
  readonly #clock: Clock;
  readonly #hash = createHash('sha256');

  constructor(file: File, sizeBytes: number, version: string, clock: Clock, close: () => void) {
    this.#file = file;
    this.#clock = clock;
    this.sizeBytes = sizeBytes;
    this.version = version;
    this.close = close;
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of piecesOf(this.#file, this.sizeBytes, CHUNK_BYTES, this.#clock, CHUNKS_PER_TURN)) {
      this.#hash.update(chunk);
      yield chunk;
    }
  }

  pieces(): AsyncGenerator<Uint8Array> {
    return piecesOf(this.#file, this.sizeBytes, PIECE_BYTES, this.#clock);
  }

  sha256(): Uint8Array {
    return this.#hash.digest();
  }
}

function piecesOf(
  file: File,
  sizeBytes: number,
  pieceBytes: number,
  clock: Clock,
  piecesPerTurn?: number,
): AsyncGenerator<Uint8Array> {
  const read = (into: Uint8Array, at: number): void => {
    const count = file.read(into, at);
    assert(count === into.length, 'snapshot file shorter than written', { at, count });
  };
  return filePieces(read, sizeBytes, pieceBytes, clock, piecesPerTurn);
}
