/** Counts a buffer once, however many streams have it queued, as when one event goes to many watchers. */

interface Sized {
  readonly length: number;
}

export class SharedBuffers {
  readonly #users = new Map<Sized, number>();
  /** The unsent bytes of all streams, which their holders report as held. */
  #queuedBytes = 0;
  #distinctBytes = 0;

  /** By how much the holders' reports exceed the memory. Negative if partly sent buffers outweigh the sharing. */
  get excessBytes(): number {
    return this.#queuedBytes - this.#distinctBytes;
  }

  /** The share of the queued bytes that takes no memory of its own. */
  get duplicateShare(): number {
    return this.#queuedBytes === 0 ? 0 : Math.max(0, this.excessBytes) / this.#queuedBytes;
  }

  retain(buffer: Sized): void {
    const users = this.#users.get(buffer) ?? 0;
    this.#users.set(buffer, users + 1);
    this.#queuedBytes += buffer.length;
    if (users === 0) this.#distinctBytes += buffer.length;
  }

  /** Records that a stream has sent or dropped bytes of a retained buffer. */
  dequeued(bytes: number): void {
    this.#queuedBytes -= bytes;
  }

  release(buffer: Sized): void {
    const users = (this.#users.get(buffer) ?? 1) - 1;
    if (users > 0) return void this.#users.set(buffer, users);
    this.#users.delete(buffer);
    this.#distinctBytes -= buffer.length;
  }
}
