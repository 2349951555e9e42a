/** The temporary file of a snapshot. The state is pinned immediately, but the file is written only on demand. */
import { must } from '#core/base/assert.ts';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import type { Job } from '#core/ports/job.ts';
import type { JobRunner } from '#server/job-runner.ts';

/** Writes a database file; its result is the size. */
export interface FileJob extends Job<number> {
  /** The job is waiting for another thread. */
  readonly isBlocked?: boolean;
  /** Asks that thread to stop. The job stays blocked until it has. */
  abort?(): void;
}

export interface SnapshotCopyDeps {
  readonly files: FileSystem;
  readonly jobs: JobRunner;
}

export class SnapshotCopy {
  readonly #deps: SnapshotCopyDeps;
  readonly #path: string;
  readonly #job: FileJob;
  /** Resolves to the file's size, or to undefined if the copy was closed before the file was complete. */
  readonly #ended: Promise<number | undefined>;
  #written: Promise<number> | undefined;
  #file: File | undefined;
  #closedBy: Error | undefined;

  /**
   * `job` writes to `path`. It is registered with the job runner now, so that it releases its pin when the member
   * stops.
   */
  constructor(deps: SnapshotCopyDeps, path: string, job: FileJob) {
    this.#deps = deps;
    this.#path = path;
    this.#job = job;
    const isWanted = (): boolean => this.#written !== undefined;
    const waiting: Job<number | undefined> = {
      step: (units) => this.#closedBy !== undefined || job.step(units),
      result: () => (this.#closedBy === undefined ? job.result() : undefined),
      close: () => job.close(),
    };
    this.#ended = deps.jobs.run(waiting, () => (isWanted() ? job.isBlocked === true : this.#closedBy === undefined));
    // An error matters only if the file is asked for, and then written() passes it on.
    this.#ended.catch(() => {});
  }

  /** Resolves to the size of the complete file. Writing begins with the first call. A failure leaves no file. */
  written(): Promise<number> {
    if (this.#closedBy !== undefined) return Promise.reject(this.#closedBy);
    return (this.#written ??= this.#write());
  }

  /** As File.read. Call only after written() has resolved. */
  read(into: Uint8Array, position: number): number {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    return must(this.#file, 'file of a snapshot').read(into, position);
  }

  /** Removes the file, once the thread that writes it has stopped. Later reads fail with `reason`. Idempotent. */
  close(reason: Error = new Error('the snapshot is closed')): void {
    if (this.#closedBy !== undefined) return;
    this.#closedBy = reason;
    this.#job.abort?.();
    if (this.#file !== undefined) this.#remove();
  }

  async #write(): Promise<number> {
    try {
      const sizeBytes = await this.#ended;
      if (this.#closedBy !== undefined) throw this.#closedBy;
      this.#file = this.#deps.files.open(this.#path, 'read');
      return must(sizeBytes, 'size of a snapshot that was asked for');
    } catch (error) {
      this.#remove();
      throw error;
    }
  }

  #remove(): void {
    this.#file?.close();
    // If the removal fails, the next start removes the file.
    this.#deps.files.removeAsync(this.#path, () => {});
  }
}
