/** A snapshot that another thread makes piece by piece, of the state of the moment in which it is asked for. */
import { messageOf } from '../../base/thrown.ts';
import { WorkJob } from '../../ports/job.ts';
import { type WorkerJobDeps, holdIfLarge, packLayers } from './worker-job.ts';
import type { PinnedBackend, SnapshotOrder, SnapshotChunk, SnapshotChunks, SnapshotStream } from './readers.ts';

/** The caller has pinned the state, so that nothing is written into its layers. undefined: no thread can make it, or it is not worth one. */
export function streamSnapshot(deps: WorkerJobDeps, order: SnapshotOrder): SnapshotStream | undefined {
  const held = holdIfLarge(deps);
  return held && new WorkerSnapshot(deps, held, order);
}

class WorkerSnapshot implements SnapshotStream {
  readonly sizeBytes: Promise<number | undefined>;
  readonly #deps: WorkerJobDeps;
  #portions: SnapshotChunks | undefined;
  /** It came with the size, and next() has not handed it on. */
  #first: SnapshotChunk | undefined;
  #isClosed = false;

  constructor(deps: WorkerJobDeps, held: PinnedBackend, order: SnapshotOrder) {
    this.#deps = deps;
    this.sizeBytes = this.#begin(held, order);
  }

  async next(): Promise<readonly Uint8Array[] | undefined> {
    const first = this.#first;
    this.#first = undefined;
    return (first ?? (await this.#portion()))?.pieces;
  }

  close(): void {
    this.#isClosed = true;
    this.#portions?.close();
  }

  async #begin(held: PinnedBackend, order: SnapshotOrder): Promise<number | undefined> {
    const { jobs, store } = this.#deps;
    try {
      const layers = await jobs.run(new WorkJob(packLayers(store.layers)));
      if (!this.#isClosed) this.#portions = held.snapshot(layers, order);
    } catch (error) {
      this.#failed(error);
    }
    if (this.#portions === undefined) held.release();
    this.#first = await this.#portion();
    return this.#first?.sizeBytes;
  }

  async #portion(): Promise<SnapshotChunk | undefined> {
    try {
      return await this.#portions?.next();
    } catch (error) {
      this.#failed(error);
      return undefined;
    }
  }

  #failed(error: unknown): void {
    const { jobs, logger } = this.#deps;
    if (jobs.isStopped) return;
    logger.error('a thread did not make a snapshot to its end; the rest goes through a file', {
      error: messageOf(error),
    });
  }
}
