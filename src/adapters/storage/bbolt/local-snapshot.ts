/** Streams a snapshot on the main thread, in slices, and only as fast as the caller takes it. */
import type { Snapshot } from '#core/mvcc/snapshot.ts';
import type { JobRunner } from '#server/job-runner.ts';
import type { SnapshotOrder } from '#server/state/readers.ts';
import { SnapshotStreamJob } from './snapshot-stream-job.ts';

const CHUNK_BYTES = 256 * 1024;

export class LocalSnapshot {
  readonly #jobs: JobRunner;
  /** undefined once it is complete or closed. */
  #job: SnapshotStreamJob | undefined;

  /** Takes ownership of the pin. Nothing is read before the first call. */
  constructor(jobs: JobRunner, pin: Snapshot, order: SnapshotOrder) {
    this.#jobs = jobs;
    this.#job = new SnapshotStreamJob(pin, order, CHUNK_BYTES);
    // Through this idle job, a member that stops releases the pin.
    const idle = { step: () => true, result: () => {}, close: () => this.close() };
    jobs.run(idle, () => this.#job !== undefined).catch(() => {});
  }

  /** Resolves to undefined if it is closed before the size is known. */
  async measure(): Promise<number | undefined> {
    const job = this.#job;
    await this.#runUntil(({ sizeBytes }) => sizeBytes !== undefined);
    return job?.sizeBytes;
  }

  /** Resolves to undefined when no more segments will follow. */
  async next(): Promise<readonly Uint8Array[] | undefined> {
    const job = this.#job;
    await this.#runUntil(({ hasChunk }) => hasChunk);
    return job?.take();
  }

  /** Idempotent. */
  close(): void {
    this.#job?.close();
    this.#job = undefined;
  }

  #runUntil(isReached: (job: SnapshotStreamJob) => boolean): Promise<void> {
    const step = (units: number): boolean => {
      if (this.#job?.step(units) === true) this.close();
      return this.#job === undefined || isReached(this.#job);
    };
    return this.#jobs.run({ step, result: () => {}, close: () => {} });
  }
}
