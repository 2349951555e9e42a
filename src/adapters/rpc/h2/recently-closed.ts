/** Enough for the streams whose closure a client may not have seen yet. */
const STREAMS = 256;

/** IDs of the latest streams that closed while the client was still sending. More of their frames may be in flight. */
export class RecentlyClosed {
  readonly #ids = new Int32Array(STREAMS);
  #at = 0;

  note(streamId: number): void {
    this.#ids[this.#at] = streamId;
    this.#at = (this.#at + 1) % STREAMS;
  }

  has(streamId: number): boolean {
    return this.#ids.includes(streamId);
  }
}
