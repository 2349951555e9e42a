/** A stopped member's state as it is on disk: the database as of its last flush, and the WAL from there on. */
import { join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Cluster } from '#core/membership/cluster.ts';
import { checkIdentity } from '../../migrate/foreign-data.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { encodeLegacyStore } from '#server/peers/legacy-store.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { appliedRows, readApplied, type AppliedState } from '#server/state/applied-state.ts';
import { readStateMachines, type StateMachineOptions } from '#server/state/state-machines.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { SnapshotJob, type MetaRows } from '#adapters/storage/bbolt/snapshot-job.ts';
import { SnapshotFileJob } from '#adapters/storage/bbolt/snapshot-file-job.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { SEGMENT_BYTES } from '#adapters/storage/wal/format.ts';
import { readWal, type WalContents } from '#adapters/storage/wal/recovery.ts';
import { startOnce, type Directory } from './checks.ts';

const ROWS_PER_STEP = 10_000;
/** An upper bound for what a WAL record adds to an entry's data. */
const RECORD_BYTES = 64;
/** These options take effect only when entries are applied. */
const READ_ONLY: StateMachineOptions = {
  electionMs: 1000,
  leaseCheckpointMs: 0,
  featureGates: { LeaseCheckpointPersist: false },
};

/** `share`: from 0 to 1. */
type Progress = (share: number) => void;

export class StoredState {
  readonly applied: AppliedState;
  /** The entries after the applied index. */
  readonly log: WalContents;
  readonly #directory: Directory;
  readonly #backend: StoredBackend;
  readonly #buffer: WriteBuffer;
  readonly #cluster: Cluster;

  /** The caller holds the directory's locks. Throws if the database and the WAL do not belong together. */
  static open(directory: Directory): StoredState {
    const backend = openDatabase({ path: join(directory.snapDir, DATABASE_FILE) });
    const buffer = new WriteBuffer(backend);
    try {
      return new StoredState(directory, backend, buffer);
    } catch (error) {
      buffer.close();
      backend.close();
      throw error;
    }
  }

  private constructor(directory: Directory, backend: StoredBackend, buffer: WriteBuffer) {
    const { files, dataDir, walDir } = directory;
    this.#directory = directory;
    this.#backend = backend;
    this.#buffer = buffer;
    this.#cluster = readStateMachines(buffer, READ_ONLY).cluster;
    this.applied = readApplied(buffer);
    const { index, term } = this.applied;
    // etcd needs a snapshot record with members. In the bootstrap term, the WAL also records whether the data was restored.
    if (term <= BOOTSTRAP_TERM) throw startOnce(`the database in ${dataDir} holds no entry from a leader yet`);
    this.log = readWal(files, walDir, index, { segmentBytes: SEGMENT_BYTES });
    const { metadata, start } = this.log;
    checkIdentity(buffer, { memberId: metadata.nodeID, clusterId: metadata.clusterID }, dataDir, walDir);
    if (start.index !== index) {
      throw new Error(
        `the WAL in ${walDir} begins after entry ${start.index}, but the database in ${dataDir} is at ${index}: ` +
          'remove the member from the cluster, and add it again with an empty data directory',
      );
    }
  }

  get clusterVersion(): string | undefined {
    return this.#cluster.version;
  }

  get logBytes(): number {
    return this.log.entries.reduce((sum, { data }) => sum + data.length + RECORD_BYTES, 0);
  }

  /** The membership as etcd up to 3.6 reads it from a .snap file. */
  legacyStore(): Uint8Array {
    return encodeLegacyStore(this.#cluster);
  }

  /** Resolves to the size of the bbolt database. Reads every row, so it also finds damage before anything is written. */
  measureDatabase(onProgress: Progress): Promise<number> {
    const inUseBytes = this.#backend.sizeInUseBytes();
    let doneBytes = 0;
    const write = (bytes: Uint8Array): void => void (doneBytes += bytes.length);
    const job = new SnapshotJob(
      this.#buffer.pin(),
      new DatabaseWriter({ write }, { isLayoutOnly: true }),
      this.#meta(),
    );
    return run(job, () => onProgress(Math.min(1, doneBytes / inUseBytes)));
  }

  /** Writes the bbolt database, whose measured size is `sizeBytes`. Its content is durable when this resolves. */
  async writeDatabase(path: string, sizeBytes: number, onProgress: Progress): Promise<void> {
    const { files } = this.#directory;
    const job = new SnapshotFileJob(files, path, this.#buffer.pin(), this.#meta());
    await run(job, () => onProgress(files.sizeOf(path) / sizeBytes));
    const file = files.open(path, 'write');
    try {
      file.sync();
    } finally {
      file.close();
    }
  }

  close(): void {
    this.#buffer.close();
    this.#backend.close();
  }

  #meta(): MetaRows {
    return appliedRows(this.applied, this.clusterVersion);
  }
}

/** Yields to the event loop between steps, for the progress bar. */
async function run(job: SnapshotJob | SnapshotFileJob, onStep: () => void): Promise<number> {
  try {
    while (!job.step(ROWS_PER_STEP)) {
      onStep();
      await nextIteration();
    }
    return job.result();
  } finally {
    job.close();
  }
}
