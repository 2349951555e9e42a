/** The main thread's end of a snapshot that a reader thread makes. */
import type { SnapshotChunk, SnapshotChunks } from '../server/state/readers.ts';
import type { ReadOutput } from './reader-messages.ts';

export class SnapshotReading implements SnapshotChunks {
  readonly #release: () => void;
  readonly #want: (isWanted: boolean) => void;
  /** Chunks that next() has not yet returned. The thread is at most CHUNKS_AHEAD ahead. */
  #outputs: ReadOutput[] = [];
  #isEnded = false;
  #isClosed = false;
  #wake: (() => void) | undefined;

  /**
   * `release` is called once the thread no longer reads the pages. `want` grants it credit (true) or cancels the read.
   */
  constructor(release: () => void, want: (isWanted: boolean) => void) {
    this.#release = release;
    this.#want = want;
  }

  onOutput(output: ReadOutput): void {
    if (output.end !== undefined) {
      this.#isEnded = true;
      this.#release();
    }
    if (!this.#isClosed) this.#outputs.push(output);
    this.#wake?.();
  }

  async next(): Promise<SnapshotChunk | undefined> {
    if (this.#outputs.length === 0 && !this.#isEnded && !this.#isClosed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const output = this.#outputs.shift();
    if (output?.end !== undefined && 'error' in output.end) throw new Error(output.end.error);
    if (output?.snapshotBytes === undefined) return undefined;
    if (!this.#isEnded) this.#want(true);
    return { pieces: output.pieces, sizeBytes: output.snapshotBytes };
  }

  close(): void {
    if (!this.#isEnded && !this.#isClosed) this.#want(false);
    this.#isClosed = true;
    this.#outputs = [];
    this.#wake?.();
  }
}
