/** Syncs a large file in the background while it is being written, so that the final sync is short. */
import type { File } from '#core/ports/file-system.ts';

export class BackgroundSync {
  readonly #file: File;
  #syncing: Promise<void> | undefined;
  /** Remembered because the kernel reports a write error only once. */
  #error: Error | undefined;

  constructor(file: File) {
    this.#file = file;
  }

  /** Starts a sync of what has been written so far. Returns false, and starts none, if one is still running. */
  begin(): boolean {
    if (this.#syncing !== undefined) return false;
    this.#syncing = new Promise((resolve) => {
      this.#file.syncAsync((error) => {
        this.#error ??= error;
        this.#syncing = undefined;
        resolve();
      });
    });
    return true;
  }

  /** Resolves when all of it is durable. */
  async end(): Promise<void> {
    await this.#syncing;
    this.begin();
    await this.#syncing;
    if (this.#error !== undefined) throw this.#error;
  }
}
