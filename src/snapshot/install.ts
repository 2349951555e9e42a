/**
 * Puts a leader's snapshot in the place of this member's database while the process runs. The snapshot is stored, and the log
 * begins at it. Its database is built beside the old one, which goes on answering reads; then everything that reads the old
 * one goes over to the new one in one step. Entries after the snapshot are stored and acknowledged meanwhile; those that have
 * left the memory are read from the log again.
 */
import { asError } from '../base/thrown.ts';
import type { SnapshotMetadata } from '../gen/raftpb.ts';
import type { StoredBackend } from '../mvcc/backend.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { ApplyLoop } from '../server/state/apply-loop.ts';
import type { Compactor } from '../server/state/compactor.ts';
import type { DurableLog } from '../server/raft/durable-log.ts';
import type { Flusher } from '../server/state/flusher.ts';
import type { RaftNode } from '../server/raft/raft-node.ts';
import { isDiskFull } from '../storage/disk-full.ts';
import { discardIncoming, importIncoming, type IncomingDeps } from './incoming-snapshot.ts';

/** The database while it is built. */
const BUILT = 'taken.mdb';
/** Entries that are read from the log at once to be applied. */
const REPLAY_BYTES = 1024 ** 2;
/** Between two attempts to build the database on a full disk. */
const ROOM_LOOK_MS = 1000;
/** Between two looks whether what was pushed to the apply loop is applied. */
const LOOK_MS = 5;

export interface SnapshotInstallerDeps extends IncomingDeps {
  /** What is replaced. */
  readonly backend: StoredBackend;
  readonly log: DurableLog;
  readonly node: RaftNode;
  readonly applyLoop: ApplyLoop;
  readonly flusher: Flusher;
  readonly compactor: Compactor;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The backend holds the snapshot's state now: everything that was read from the old one is to be read again, in this call. */
  readonly onReplaced: (metadata: SnapshotMetadata) => void;
  /** The stored snapshot cannot be taken over, and the log begins at it: this member cannot go on. */
  readonly onError: (error: Error) => void;
}

/** Thrown to end the building of a database that is not wanted any more. */
class Abandoned extends Error {}

export class SnapshotInstaller {
  readonly #deps: SnapshotInstallerDeps;
  /** Stored, and the log begins at it; undefined once its turn has come. */
  #next: SnapshotMetadata | undefined;
  /** Resolves when nothing is under way. */
  #running: Promise<void> | undefined;
  /** Ends the building of a database that is not wanted any more. */
  #building: AbortController | undefined;
  #isStopped = false;

  constructor(deps: SnapshotInstallerDeps) {
    this.#deps = deps;
  }

  /** A snapshot is stored, and the log begins at it. An earlier one that is being taken over is abandoned. */
  begin(metadata: SnapshotMetadata): void {
    this.#next = metadata;
    this.#building?.abort();
    this.#running ??= this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  /** Resolves when the old database and the new one may be closed. What is left to do is left to the next start. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#building?.abort();
    await this.#running;
  }

  get #isAbandoned(): boolean {
    return this.#isStopped || this.#next !== undefined;
  }

  async #run(): Promise<void> {
    while (this.#next !== undefined && !this.#isStopped) {
      const metadata = this.#next;
      this.#next = undefined;
      try {
        await this.#takeOver(metadata);
      } catch (error) {
        if (!(error instanceof Abandoned)) {
          this.#deps.onError(asError(error));
          return;
        }
        // A later one counts.
        if (!this.#isStopped) discardIncoming(this.#deps.files, this.#deps.dir, metadata);
      }
    }
  }

  async #takeOver(metadata: SnapshotMetadata): Promise<void> {
    const { files, dir, clock, logger } = this.#deps;
    const { index, term } = metadata;
    const startMs = clock.monotonicMs();
    logger.info('taking over a snapshot from the leader', { index, term });
    await this.#build(metadata);
    await this.#replace(metadata);
    discardIncoming(files, dir, metadata);
    logger.info('took over a snapshot from the leader', {
      index,
      term,
      took: `${Math.round(clock.monotonicMs() - startMs)}ms`,
    });
    await this.#replay(index);
  }

  async #build(metadata: SnapshotMetadata): Promise<void> {
    for (;;) {
      try {
        await this.#buildOnce(metadata);
        return;
      } catch (error) {
        this.#checkWanted();
        if (!isDiskFull(error)) throw error;
        this.#deps.logger.warn('no space left for the database of a snapshot; waiting for it', {
          dir: this.#deps.dir,
        });
        await this.#pause(ROOM_LOOK_MS);
      }
    }
  }

  async #buildOnce(metadata: SnapshotMetadata): Promise<void> {
    const { files, dir } = this.#deps;
    for (const name of files.list(dir)) if (name.startsWith(BUILT)) files.remove(`${dir}/${name}`);
    this.#building = new AbortController();
    await importIncoming(this.#deps, metadata, `${dir}/${BUILT}`, this.#building.signal);
    this.#checkWanted();
  }

  /** The moment from which the new database counts, for everybody who reads and after a crash. */
  async #replace(metadata: SnapshotMetadata): Promise<void> {
    const { applyLoop, compactor, flusher, backend, dir, onReplaced } = this.#deps;
    // Entries from before the snapshot that were committed when it came.
    while (applyLoop.backlog > 0) await this.#pause(LOOK_MS);
    await compactor.suspend();
    await new Promise<void>((resolve) => flusher.hold(resolve));
    try {
      await new Promise<void>((resolve, reject) => {
        backend.replaceBy(`${dir}/${BUILT}`, (error) => {
          if (error !== undefined) return reject(error);
          onReplaced(metadata);
          resolve();
        });
      });
    } finally {
      flusher.release();
      compactor.resume();
    }
  }

  /** Applies what came after the snapshot and is not in memory any more. Raft offers the rest. */
  async #replay(from: number): Promise<void> {
    const { node, log, applyLoop, clock } = this.#deps;
    if (!node.awaitsSnapshot || this.#isAbandoned) return;
    const reader = log.read(from);
    while (node.awaitsSnapshot) {
      this.#checkWanted();
      if (node.isTakingSnapshot) {
        await this.#pause(LOOK_MS);
        continue;
      }
      const entries = reader.next(node.firstIndex - 1, REPLAY_BYTES);
      if (entries.length === 0) {
        await new Promise<void>((resolve) => clock.soon(resolve));
        continue;
      }
      applyLoop.push(entries);
      // The next ones are read before the last of these are applied.
      while (applyLoop.backlog > entries.length / 2) await this.#pause(LOOK_MS);
    }
  }

  async #pause(ms: number): Promise<void> {
    this.#checkWanted();
    await new Promise<void>((resolve) => void this.#deps.clock.after(ms, resolve));
    this.#checkWanted();
  }

  #checkWanted(): void {
    if (this.#isAbandoned) throw new Abandoned();
  }
}
