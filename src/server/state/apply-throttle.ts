/**
 * Backpressure for the apply loop: slows applying gradually while a flush is slow, so that the write buffer does not
 * fill. A write then waits for seconds at most, however slow the disk is, instead of for the rest of a long flush.
 */

export interface ApplyThrottleOptions {
  /** No throttling up to this many pending bytes. */
  readonly freeBytes: number;
  /** The buffer's capacity. Small writes never reach it, because the pause grows as the free capacity shrinks. */
  readonly bytesMax: number;
}

/** Time constant: in this time, applying uses about two thirds of the remaining capacity. */
const SPREAD_MS = 5000;
/** Shorter pauses accumulate, because a timer cannot wait less. */
const REST_MS_MIN = 1;
/** The most that one pause accounts for. Only a large write adds more, and the writes after it must not pay for it. */
const PAID_BYTES_MAX = 1024 ** 2;

export class ApplyThrottle {
  readonly #options: ApplyThrottleOptions;
  readonly #pendingBytes: () => number;
  /** Pending bytes that earlier pauses have accounted for. Drops when the buffer shrinks. */
  #paidBytes = 0;

  /** `pendingBytes`: what waits for the next flush. */
  constructor(options: ApplyThrottleOptions, pendingBytes: () => number) {
    this.#options = options;
    this.#pendingBytes = pendingBytes;
  }

  /** Returns how long to pause for the bytes added since the last pause. 0: no pause. */
  takePauseMs(): number {
    const { freeBytes, bytesMax } = this.#options;
    const bytes = this.#pendingBytes();
    if (bytes <= freeBytes) {
      this.#paidBytes = bytes;
      return 0;
    }
    this.#paidBytes = Math.min(Math.max(this.#paidBytes, freeBytes), bytes);
    const addedBytes = Math.min(bytes - this.#paidBytes, PAID_BYTES_MAX);
    const restMs = (addedBytes / Math.max(bytesMax - bytes, 1)) * SPREAD_MS;
    if (restMs < REST_MS_MIN) return 0;
    this.#paidBytes = bytes;
    return restMs;
  }
}
