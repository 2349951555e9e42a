/**
 * Snapshots of the database in etcd's bbolt format. A snapshot is generated while it is being sent, by a reader thread
 * or else by the main thread, so nothing is written to disk. If pinning the state becomes too costly, the rest comes
 * from a temporary file, provided that it fits (snapshot-space.ts). All three sources yield the same segments.
 */
import { createHash } from 'node:crypto';
import { assert } from '#core/base/assert.ts';
import type { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { File } from '#core/ports/file-system.ts';
import type { Histogram } from '#core/ports/metrics.ts';
import type { SnapshotOrder, SnapshotStream } from '#server/state/readers.ts';
import type { DatabaseSnapshot, SnapshotSource } from '#server/state/snapshot-source.ts';
import type { SnapshotSpace } from '#server/state/snapshot-space.ts';
import { fileChunks } from '../file-chunks.ts';
import { TEMPORARY_SNAPSHOT_FILES } from '../database-files.ts';
import { LocalSnapshot } from './local-snapshot.ts';
import { type FileJob, SnapshotCopy, type SnapshotCopyDeps } from './snapshot-copy.ts';
import { SnapshotFileJob } from './snapshot-file-job.ts';
import type { MetaRows } from './snapshot-job.ts';

const SEGMENT_BYTES = 256 * 1024;
/** Smaller segments share one event-loop iteration, and so one socket write, up to this size. */
const ITERATION_BYTES = 128 * 1024;
const SUFFIX = '.snapshot.tmp';

/**
 * While a state is pinned, LMDB cannot reuse the pages that later writes replace, and a file replaced by
 * defragmentation stays on disk. So the rest of a snapshot comes from a temporary file once the database's size has
 * changed by CHANGE_BYTES_MAX, or after PINNED_MS_MAX.
 */
const CHANGE_BYTES_MAX = 32 * 1024 ** 2;
const PINNED_MS_MAX = 5 * 60_000;
/** Most snapshots finish before the first poll. */
const POLL_MS = 5000;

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
  /** Default: the volume has no limit. */
  readonly space?: SnapshotSpace | undefined;
  /** See SnapshotSource.isFull. Default: no limit. */
  readonly pinnedBytesMax?: number | undefined;
  /** Time from opening a snapshot until it is closed. */
  readonly seconds?: Histogram | undefined;
}

/** What other threads can do for a snapshot of the present state. */
export interface SnapshotThreads {
  /** Returns a job that has a thread write the file. If none can, it runs `local`, which does the same on this thread. */
  write(local: FileJob, path: string, meta: MetaRows): FileJob;
  /** Returns undefined if no thread can generate the stream now. */
  stream(order: SnapshotOrder): SnapshotStream | undefined;
  /** The size of the database's own file. */
  databaseBytes(): number;
}

export class DatabaseSnapshots implements SnapshotSource {
  readonly #deps: DatabaseSnapshotsDeps;
  #next = 1;
  /** The write buffer's size when each snapshot that still pins it began. */
  readonly #pinnedBytes = new Map<SnapshotCopy, number>();

  /** Removes what a killed process left behind. */
  constructor(deps: DatabaseSnapshotsDeps) {
    this.#deps = deps;
    for (const name of deps.files.list(deps.dir)) {
      if (TEMPORARY_SNAPSHOT_FILES.test(name)) deps.files.remove(`${deps.dir}/${name}`);
    }
  }

  get isFull(): boolean {
    return (
      [...this.#pinnedBytes.values()].reduce((sum, bytes) => sum + bytes, 0) > (this.#deps.pinnedBytesMax ?? Infinity)
    );
  }

  async open(pieceBytes = SEGMENT_BYTES): Promise<DatabaseSnapshot> {
    const { dir, clock, threads, seconds, buffer, jobs, space } = this.#deps;
    const startMs = clock.monotonicMs();
    const path = `${dir}/${this.#next++}${SUFFIX}`;
    const [meta, version] = [this.#deps.meta(), this.#deps.version()];
    const copy = new SnapshotCopy(this.#deps, path, this.#fileJob(path, meta));
    const stream = threads?.stream({ meta, pieceBytes });
    const local = new LocalSnapshot(jobs, buffer.pin(), { meta, pieceBytes });
    this.#pinnedBytes.set(copy, buffer.bytes + buffer.flushingBytes);
    const unpin = (): void => {
      this.#pinnedBytes.delete(copy);
      stopPolling();
      stream?.close();
      local.close();
    };
    const release = (reason?: Error): void => {
      unpin();
      claim?.close();
      copy.close(reason);
    };
    const claim = space?.claim(release);
    const measure = async (): Promise<number> =>
      (await stream?.sizeBytes) ?? (await local.measure()) ?? (await copy.written());
    const measured = measure();
    const stopPolling = limitPinning(clock, threads, async () => {
      try {
        const sizeBytes = await measured;
        if (claim === undefined) await copy.written();
        else if (!(await claim.spill(sizeBytes, () => copy.written()))) return;
        unpin();
      } catch {
        // The snapshot does not depend on the file, so it continues from its pin.
        stopPolling();
      }
    });
    const close = (): void => {
      seconds?.observe((clock.monotonicMs() - startMs) / 1000);
      release();
    };
    try {
      const sizeBytes = await measured;
      let isBegun = false;
      const pieces = async function* (): AsyncGenerator<Uint8Array> {
        assert(!isBegun, 'a snapshot is read twice');
        isBegun = true;
        yield* allSegments([stream, local], copy, { sizeBytes, pieceBytes, clock });
        // The receiver may take long to confirm, and the state need not stay pinned meanwhile.
        release();
      };
      return { sizeBytes, version, pieces, close };
    } catch (error) {
      close();
      throw error;
    }
  }

  /** Writes a snapshot, followed by its hash, directly to `path`, without a temporary copy. Durable when it resolves. */
  async save(path: string): Promise<void> {
    const { files, jobs, clock, meta } = this.#deps;
    const job = this.#fileJob(path, meta());
    const sizeBytes = await jobs.run(job, () => job.isBlocked === true);
    const file = files.open(path, 'write');
    try {
      const hash = createHash('sha256');
      for await (const segment of segmentsOf(file, 0, { sizeBytes, pieceBytes: SEGMENT_BYTES, clock }))
        hash.update(segment);
      file.write(hash.digest(), sizeBytes);
      file.sync();
    } finally {
      file.close();
    }
  }

  /** The job writes the state as of this call. */
  #fileJob(path: string, meta: MetaRows): FileJob {
    const { files, buffer, threads } = this.#deps;
    const job = new SnapshotFileJob(files, path, buffer.pin(), meta);
    return threads?.write(job, path, meta) ?? job;
  }
}

/** Calls `spill` at each poll once pinning the state is too costly. Returns a function that ends the polling. */
function limitPinning(clock: Clock, threads: SnapshotThreads | undefined, spill: () => Promise<void>): () => void {
  const lastMs = clock.monotonicMs() + PINNED_MS_MAX;
  const databaseBytes = (): number => threads?.databaseBytes() ?? 0;
  const firstBytes = databaseBytes();
  let spilling: Promise<void> | undefined;
  const poll = (): void => {
    cancel = clock.after(POLL_MS, poll);
    if (Math.abs(databaseBytes() - firstBytes) > CHANGE_BYTES_MAX || clock.monotonicMs() >= lastMs)
      spilling ??= spill().finally(() => (spilling = undefined));
  };
  let cancel = clock.after(POLL_MS, poll);
  return () => cancel();
}

interface Pace {
  readonly sizeBytes: number;
  readonly pieceBytes: number;
  readonly clock: Clock;
}

/** Each stream continues where the one before it has ended. Any remainder comes from the temporary file. */
async function* allSegments(
  streams: readonly (Pick<SnapshotStream, 'next'> | undefined)[],
  copy: SnapshotCopy,
  pace: Pace,
): AsyncGenerator<Uint8Array> {
  let at = 0;
  for (const stream of streams) {
    let madeBytes = 0;
    for (let chunk = await stream?.next(); chunk !== undefined; chunk = await stream?.next()) {
      for (const segment of chunk) {
        madeBytes += segment.length;
        if (madeBytes <= at) continue;
        at = madeBytes;
        yield segment;
        if (at % ITERATION_BYTES === 0) await new Promise<void>((resolve) => pace.clock.soon(resolve));
      }
    }
    if (at === pace.sizeBytes) return;
  }
  const sizeBytes = await copy.written();
  assert(sizeBytes === pace.sizeBytes, 'a snapshot and its copy differ', { sizeBytes, streamed: pace.sizeBytes });
  yield* segmentsOf(copy, at, pace);
}

function segmentsOf(
  file: Pick<File, 'read'>,
  from: number,
  { sizeBytes, pieceBytes, clock }: Pace,
): AsyncGenerator<Uint8Array> {
  const read = (into: Uint8Array, at: number): void => {
    const count = file.read(into, from + at);
    assert(count === into.length, 'snapshot file shorter than written', { at: from + at, count });
  };
  return fileChunks(read, sizeBytes - from, pieceBytes, clock, Math.ceil(ITERATION_BYTES / pieceBytes));
}
