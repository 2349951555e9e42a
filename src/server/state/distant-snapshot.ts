/** A snapshot that another thread makes piece by piece, of the state of the moment in which it is asked for. */
import { messageOf } from '../../base/thrown.ts';
import { WorkJob } from '../../ports/work.ts';
import { type DistantWorkParts, holdIfLarge, packLayers } from './distant-work.ts';
import type { HeldBackend, SnapshotOrder, SnapshotPortion, SnapshotPortions, SnapshotStream } from './readers.ts';

/** The caller has pinned the state, so that nothing is written into its layers. undefined: no thread can make it, or it is not worth one. */
export function streamSnapshot(parts: DistantWorkParts, order: SnapshotOrder): SnapshotStream | undefined {
  const held = holdIfLarge(parts);
  return held && new DistantSnapshot(parts, held, order);
}

class DistantSnapshot implements SnapshotStream {
  readonly sizeBytes: Promise<number | undefined>;
  readonly #parts: DistantWorkParts;
  #portions: SnapshotPortions | undefined;
  /** It came with the size, and next() has not handed it on. */
  #first: SnapshotPortion | undefined;
  #isClosed = false;

  constructor(parts: DistantWorkParts, held: HeldBackend, order: SnapshotOrder) {
    this.#parts = parts;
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

  async #begin(held: HeldBackend, order: SnapshotOrder): Promise<number | undefined> {
    const { jobs, store } = this.#parts;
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

  async #portion(): Promise<SnapshotPortion | undefined> {
    try {
      return await this.#portions?.next();
    } catch (error) {
      this.#failed(error);
      return undefined;
    }
  }

  #failed(error: unknown): void {
    const { jobs, logger } = this.#parts;
    if (jobs.isStopped) return;
    logger.error('a thread did not make a snapshot to its end; the rest goes through a file', {
      error: messageOf(error),
    });
  }
}
