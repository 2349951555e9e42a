/**
 * Snapshots of the database in etcd's own file format. Another thread makes one piece by piece while it is sent, so that nothing is written to the disk.
 * Without such a thread, or where holding the state costs too much, they go through a temporary file with the same bytes.
 */
import { createHash } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import type { WriteBuffer } from '../../mvcc/write-buffer.ts';
import type { Clock } from '../../ports/clock.ts';
import type { File } from '../../ports/file-system.ts';
import type { Histogram } from '../../ports/metrics.ts';
import type { SnapshotOrder, SnapshotStream } from '../../server/state/readers.ts';
import type { DatabaseSnapshot, SnapshotSource } from '../../server/state/snapshot-source.ts';
import { fileChunks } from '../file-chunks.ts';
import { type FileJob, SnapshotCopy, type SnapshotCopyDeps } from './snapshot-copy.ts';
import { SnapshotFileJob } from './snapshot-file-job.ts';
import type { MetaRows } from './snapshot-job.ts';

const PIECE_BYTES = 256 * 1024;
/** Smaller pieces share a turn of the event loop, and so a write to the socket, up to this size. */
const TURN_BYTES = 128 * 1024;
const SUFFIX = '.snapshot.tmp';

/**
 * While a state is held, the database cannot use the pages again that later writes replace, and a file that a defragmentation
 * has replaced stays on the disk. So the rest of a snapshot comes from a copy once the database's size has changed by so much, or after so long.
 */
const CHANGE_BYTES_MAX = 32 * 1024 ** 2;
const HELD_MS_MAX = 5 * 60_000;
/** Most snapshots are over before the first look. */
const LOOK_MS = 5000;

export interface DatabaseSnapshotsDeps extends SnapshotCopyDeps {
  /** Where the temporary file goes: on the volume of the database. */
  readonly dir: string;
  readonly buffer: WriteBuffer;
  readonly clock: Clock;
  /** The rows of bucket `meta` that must match the state pinned in the same step. */
  readonly meta: () => MetaRows;
  /** Version of the storage schema; empty where the database does not say. */
  readonly version: () => string;
  readonly threads?: SnapshotThreads | undefined;
  /** From the start of a copy until it is passed on. */
  readonly seconds?: Histogram | undefined;
}

/** What other threads can do for a snapshot of the present state. */
export interface SnapshotThreads {
  /** Returns a job that has a thread write the file. If none can, it runs `local`, which does the same on this thread. */
  write(local: FileJob, path: string, meta: MetaRows): FileJob;
  /** Returns undefined if no thread can make the pieces just now. */
  stream(order: SnapshotOrder): SnapshotStream | undefined;
  /** The size of the database's own file. */
  databaseBytes(): number;
}

export class DatabaseSnapshots implements SnapshotSource {
  readonly #deps: DatabaseSnapshotsDeps;
  #next = 1;

  /** Removes what a killed process left behind. */
  constructor(deps: DatabaseSnapshotsDeps) {
    this.#deps = deps;
    for (const name of deps.files.list(deps.dir)) {
      if (name.endsWith(SUFFIX)) deps.files.remove(`${deps.dir}/${name}`);
    }
  }

  async open(pieceBytes = PIECE_BYTES): Promise<DatabaseSnapshot> {
    const { dir, clock, threads, seconds } = this.#deps;
    const startMs = clock.monotonicMs();
    const path = `${dir}/${this.#next++}${SUFFIX}`;
    const [meta, version] = [this.#deps.meta(), this.#deps.version()];
    const copy = new SnapshotCopy(this.#deps, path, this.#fileJob(path, meta));
    const stream = threads?.stream({ meta, pieceBytes });
    const stopLooking = threads && stream && limitHolding(clock, threads, stream, copy);
    const letGo = (): void => {
      stopLooking?.();
      stream?.close();
      copy.close();
    };
    const close = (): void => {
      seconds?.observe((clock.monotonicMs() - startMs) / 1000);
      letGo();
    };
    try {
      const sizeBytes = (stream && (await stream.sizeBytes)) ?? (await copy.written()).sizeBytes;
      let isBegun = false;
      const pieces = async function* (): AsyncGenerator<Uint8Array> {
        assert(!isBegun, 'a snapshot is read twice');
        isBegun = true;
        yield* allPieces(stream, copy, { sizeBytes, pieceBytes, clock });
        // The receiver may take long to confirm, and nothing has to be held for that.
        letGo();
      };
      return { sizeBytes, version, pieces, close };
    } catch (error) {
      close();
      throw error;
    }
  }

  /** Makes one where it is to stay, with its hash behind it: without a second copy for the time of the first. Durable when it resolves. */
  async save(path: string): Promise<void> {
    const { files, jobs, clock, meta } = this.#deps;
    const job = this.#fileJob(path, meta());
    const sizeBytes = await jobs.run(job, () => job.isBlocked === true);
    const file = files.open(path, 'write');
    try {
      const hash = createHash('sha256');
      for await (const piece of piecesOf(file, 0, { sizeBytes, pieceBytes: PIECE_BYTES, clock })) hash.update(piece);
      file.write(hash.digest(), sizeBytes);
      file.sync();
    } finally {
      file.close();
    }
  }

  /** It writes the state of the moment in which this is called. */
  #fileJob(path: string, meta: MetaRows): FileJob {
    const { files, buffer, threads } = this.#deps;
    const job = new SnapshotFileJob(files, path, buffer.pin(), meta);
    return threads?.write(job, path, meta) ?? job;
  }
}

/** Has the copy written when holding the state costs too much, and ends the stream once it is there. The function that it returns cancels this. */
function limitHolding(clock: Clock, threads: SnapshotThreads, stream: SnapshotStream, copy: SnapshotCopy): () => void {
  const lastMs = clock.monotonicMs() + HELD_MS_MAX;
  const firstBytes = threads.databaseBytes();
  const end = (): void => stream.close();
  const look = (): void => {
    const changeBytes = Math.abs(threads.databaseBytes() - firstBytes);
    if (changeBytes <= CHANGE_BYTES_MAX && clock.monotonicMs() < lastMs) cancel = clock.after(LOOK_MS, look);
    else copy.written().then(end, end);
  };
  let cancel = clock.after(LOOK_MS, look);
  return () => cancel();
}

interface Pace {
  readonly sizeBytes: number;
  readonly pieceBytes: number;
  readonly clock: Clock;
}

/** What the stream gives, then the rest from the copy. */
async function* allPieces(
  stream: SnapshotStream | undefined,
  copy: SnapshotCopy,
  pace: Pace,
): AsyncGenerator<Uint8Array> {
  let at = 0;
  for (let portion = await stream?.next(); portion !== undefined; portion = await stream?.next()) {
    for (const piece of portion) {
      at += piece.length;
      yield piece;
      if (at % TURN_BYTES === 0) await new Promise<void>((resolve) => pace.clock.soon(resolve));
    }
  }
  if (at === pace.sizeBytes) return;
  const { file, sizeBytes } = await copy.written();
  assert(sizeBytes === pace.sizeBytes, 'a snapshot and its copy differ', { sizeBytes, streamed: pace.sizeBytes });
  yield* piecesOf(file, at, pace);
}

function piecesOf(file: File, from: number, { sizeBytes, pieceBytes, clock }: Pace): AsyncGenerator<Uint8Array> {
  const read = (into: Uint8Array, at: number): void => {
    const count = file.read(into, from + at);
    assert(count === into.length, 'snapshot file shorter than written', { at: from + at, count });
  };
  return fileChunks(read, sizeBytes - from, pieceBytes, clock, Math.ceil(TURN_BYTES / pieceBytes));
}
