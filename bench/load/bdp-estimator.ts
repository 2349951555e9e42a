/**
 * Sizes the receive windows as grpc-go does, and so etcd's Go client: by an estimate of the bandwidth-delay product.
 *
 * A sample is the data that arrives between a PING and its acknowledgement. The windows grow only if a sample nearly
 * fills them at the highest bandwidth seen so far. They therefore stay small once a server is busy and responds late.
 */
const WINDOW_BYTES_MAX = 16 * 2 ** 20;
const NEARLY_FULL = 0.66;
/** The first round trips are averaged. From this one on, the newest has a fixed weight. */
const WEIGHTED_FROM = 10;
const NEWEST_WEIGHT = 0.9;

export class BdpEstimator {
  #sample: { readonly startMs: number; bytes: number } | undefined;
  #samples = 0;
  #roundTripMs = 0;
  #peakBytesPerMs = 0;

  /** Returns whether a sample begins, for which the caller sends a PING. */
  onData(bytes: number, windowBytes: number, nowMs: number): boolean {
    if (windowBytes >= WINDOW_BYTES_MAX) return false;
    const begins = this.#sample === undefined;
    this.#sample ??= { startMs: nowMs, bytes: 0 };
    this.#sample.bytes += bytes;
    return begins;
  }

  /** Returns the size of the windows from now on. */
  onPingAck(windowBytes: number, nowMs: number): number {
    if (this.#sample === undefined) return windowBytes;
    const { startMs, bytes } = this.#sample;
    this.#sample = undefined;
    const weight = ++this.#samples < WEIGHTED_FROM ? 1 / this.#samples : NEWEST_WEIGHT;
    this.#roundTripMs += weight * (nowMs - startMs - this.#roundTripMs);
    const bytesPerMs = bytes / this.#roundTripMs;
    if (bytesPerMs < this.#peakBytesPerMs) return windowBytes;
    this.#peakBytesPerMs = bytesPerMs;
    return bytes < NEARLY_FULL * windowBytes ? windowBytes : Math.min(2 * bytes, WINDOW_BYTES_MAX);
  }
}
