/**
 * Slows applying down while a flush takes long, so that nobody waits for its end: what a write waits is then seconds at most, whatever
 * the disk does, and not the rest of a flush that a large write has made long.
 */

export interface ApplyThrottleOptions {
  /** Pending bytes up to which nothing is slowed down. */
  readonly freeBytes: number;
  /** Never reached by small writes: each takes its time by how much room is left. */
  readonly bytesMax: number;
}

/** In so long applying uses up about two thirds of the room that is left. */
const SPREAD_MS = 5000;
/** Shorter rests are put together: a timer takes no less. */
const REST_MS_MIN = 1;
/** Applying adds less between two looks, but for large writes: those that follow one do not have to pay for it. */
const PAID_BYTES_MAX = 1024 ** 2;

export class ApplyThrottle {
  readonly #options: ApplyThrottleOptions;
  readonly #pendingBytes: () => number;
  /** What was pending when it last rested, or less since. */
  #paidBytes = 0;

  /** `pendingBytes`: what waits for the next flush. */
  constructor(options: ApplyThrottleOptions, pendingBytes: () => number) {
    this.#options = options;
    this.#pendingBytes = pendingBytes;
  }

  /** How long applying has to rest for what it has added since the last time; 0 for not at all. */
  takeRestMs(): number {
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
