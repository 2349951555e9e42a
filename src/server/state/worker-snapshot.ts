/** Streams a snapshot from a worker thread. The snapshot shows the state at the time of the request. */
import { messageOf } from '#core/base/thrown.ts';
import { WorkJob } from '#core/ports/job.ts';
import { type WorkerJobDeps, holdIfLarge, packLayers } from './worker-job.ts';
import type { PinnedBackend, SnapshotOrder, SnapshotChunk, SnapshotChunks, SnapshotStream } from './readers.ts';

/**
 * The caller must have pinned the state, so that its layers are immutable. undefined: no thread is available, or the
 * store is too small to be worth one.
 */
export function streamSnapshot(deps: WorkerJobDeps, order: SnapshotOrder): SnapshotStream | undefined {
  const pinned = holdIfLarge(deps);
  return pinned && new WorkerSnapshot(deps, pinned, order);
}

class WorkerSnapshot implements SnapshotStream {
  readonly sizeBytes: Promise<number | undefined>;
  readonly #deps: WorkerJobDeps;
  #chunks: SnapshotChunks | undefined;
  /** The chunk that reported the size, until next() returns it. */
  #first: SnapshotChunk | undefined;
  #isClosed = false;

  constructor(deps: WorkerJobDeps, pinned: PinnedBackend, order: SnapshotOrder) {
    this.#deps = deps;
    this.sizeBytes = this.#begin(pinned, order);
  }

  async next(): Promise<readonly Uint8Array[] | undefined> {
    const first = this.#first;
    this.#first = undefined;
    return (first ?? (await this.#nextChunk()))?.segments;
  }

  close(): void {
    this.#isClosed = true;
    this.#chunks?.close();
  }

  async #begin(pinned: PinnedBackend, order: SnapshotOrder): Promise<number | undefined> {
    const { jobs, store } = this.#deps;
    try {
      const layers = await jobs.run(new WorkJob(packLayers(store.layers)));
      if (!this.#isClosed) this.#chunks = pinned.snapshot(layers, order);
    } catch (error) {
      this.#failed(error);
    }
    if (this.#chunks === undefined) pinned.release();
    this.#first = await this.#nextChunk();
    return this.#first?.sizeBytes;
  }

  async #nextChunk(): Promise<SnapshotChunk | undefined> {
    try {
      return await this.#chunks?.next();
    } catch (error) {
      this.#failed(error);
      return undefined;
    }
  }

  #failed(error: unknown): void {
    const { jobs, logger } = this.#deps;
    if (jobs.isStopped) return;
    logger.error('a thread did not make a snapshot to its end; the main thread makes the rest', {
      error: messageOf(error),
    });
  }
}
