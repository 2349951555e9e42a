/** The main thread's end of a snapshot that a reader thread makes. */
import type { SnapshotChunk, SnapshotChunks } from '../server/state/readers.ts';
import type { Heard } from './reader-messages.ts';

export class SnapshotReading implements SnapshotChunks {
  readonly #release: () => void;
  readonly #want: (isWanted: boolean) => void;
  /** What next() has not handed on. The thread is never more than a few portions ahead. */
  #heard: Heard[] = [];
  #isEnded = false;
  #isClosed = false;
  #wake: (() => void) | undefined;

  /** `release` is called when the thread reads the pages no more. `want` tells the thread whether it may go on. */
  constructor(release: () => void, want: (isWanted: boolean) => void) {
    this.#release = release;
    this.#want = want;
  }

  come(heard: Heard): void {
    if (heard.end !== undefined) {
      this.#isEnded = true;
      this.#release();
    }
    if (!this.#isClosed) this.#heard.push(heard);
    this.#wake?.();
  }

  async next(): Promise<SnapshotChunk | undefined> {
    if (this.#heard.length === 0 && !this.#isEnded && !this.#isClosed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const heard = this.#heard.shift();
    if (heard?.end !== undefined && 'error' in heard.end) throw new Error(heard.end.error);
    if (heard?.snapshotBytes === undefined) return undefined;
    if (!this.#isEnded) this.#want(true);
    return { pieces: heard.pieces, sizeBytes: heard.snapshotBytes };
  }

  close(): void {
    if (!this.#isEnded && !this.#isClosed) this.#want(false);
    this.#isClosed = true;
    this.#heard = [];
    this.#wake?.();
  }
}
