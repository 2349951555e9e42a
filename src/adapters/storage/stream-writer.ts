/**
 * Writes a large file that arrives in small chunks, off this thread. It is double-buffered: one buffer is filled while
 * the other is written. A busy disk causes backpressure on the caller and does not block the thread.
 */
import type { File } from '#core/ports/file-system.ts';

const HALF_BYTES = 512 * 1024;

export class StreamWriter {
  readonly #file: File;
  #filled = new Uint8Array(HALF_BYTES);
  #filledBytes = 0;
  #other = new Uint8Array(HALF_BYTES);
  #position = 0;
  /** The write of #other. */
  #writing: Promise<void> = Promise.resolve();

  constructor(file: File) {
    this.#file = file;
  }

  /** Bytes that are written or being written. */
  get writtenBytes(): number {
    return this.#position;
  }

  /** Resolves when the caller may write again and reuse `bytes`. */
  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const chunk = bytes.subarray(at, at + HALF_BYTES - this.#filledBytes);
      this.#filled.set(chunk, this.#filledBytes);
      this.#filledBytes += chunk.length;
      at += chunk.length;
      if (this.#filledBytes === HALF_BYTES) await this.#flush();
    }
  }

  /** Resolves when all is written. */
  async end(): Promise<void> {
    await this.#flush();
    await this.#writing;
  }

  async #flush(): Promise<void> {
    await this.#writing;
    const bytes = this.#filled.subarray(0, this.#filledBytes);
    const position = this.#position;
    this.#position += bytes.length;
    [this.#filled, this.#other] = [this.#other, this.#filled];
    this.#filledBytes = 0;
    this.#writing = new Promise((resolve, reject) => {
      this.#file.writeAsync(bytes, position, (error) => (error === undefined ? resolve() : reject(error)));
    });
    // The next call awaits the promise and throws its error.
    this.#writing.catch(() => {});
  }
}
