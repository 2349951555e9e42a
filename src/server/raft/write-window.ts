/**
 * Limits the cost of the client writes that are proposed and not yet applied.
 *
 * Writes that wait for the network or a disk delay no other write, but those in the apply backlog do. The window
 * therefore grows while nothing waits to be applied, and shrinks to what is uncommitted plus a short backlog.
 */

/** The smallest window: a few hundred writes of Kubernetes, or 30 ms of applying. */
const BASE_BYTES = 768 * 1024;
/** A full window grows by the smallest one for each such interval without an apply backlog. */
const GROWTH_MS = 15;
/**
 * A window that had to grow shrinks by at most this share of what completes. Writes that commit together would otherwise
 * stop all admission until they are applied, and the member would then idle for a round trip.
 */
const SHRINK_SHARE = 1 / 2;
/** In multiples of the smallest window. The second is about Raft's replication window. */
const GROWTH_MAX = 16;
const FAST_GROWTH_MAX = 42;
/** The window exceeds GROWTH_MAX only by what completes in this time, because it queues on a slow link or disk. */
const DRAIN_MS = 500;
/** The weight of the latest write in the mean cost. */
const COST_WEIGHT = 1 / 64;

export class WriteWindow {
  readonly baseBytes: number;
  /** The offset up to which writes have ended. */
  readonly #endedOffset: () => number;
  #bytes: number;
  #bytesMax: number;
  /** The cost of all writes admitted so far. */
  #offset = 0;
  #meanCostBytes = 0;
  #shrunkAtOffset = 0;
  /** The initial size is no evidence of slow commits, so it shrinks at once. */
  #hasGrown = false;
  /** Since when the window has been full, with no apply backlog and no growth. */
  #idleSinceMs = 0;
  #sample = { atMs: 0, endedOffset: 0 };

  constructor(endedOffset: () => number, baseBytes = BASE_BYTES) {
    this.#endedOffset = endedOffset;
    this.baseBytes = baseBytes;
    this.#bytes = this.#bytesMax = GROWTH_MAX * baseBytes;
  }

  get isOpen(): boolean {
    return this.#inFlightBytes() < this.#bytes;
  }

  /** Returns the offset at which the write ends. */
  admit(costBytes: number): number {
    this.#meanCostBytes += (costBytes - this.#meanCostBytes) * COST_WEIGHT;
    this.#offset += costBytes;
    return this.#offset;
  }

  /** Call when writes begin to queue. */
  noteFull(nowMs: number): void {
    this.#idleSinceMs = nowMs;
  }

  /** `backlog`: the committed entries that wait to be applied. */
  shrink(backlog: number): void {
    const endedBytes = this.#endedOffset() - this.#shrunkAtOffset;
    this.#shrunkAtOffset += endedBytes;
    if (backlog === 0) return;
    const uncommittedBytes = Math.max(0, this.#inFlightBytes() - backlog * this.#meanCostBytes);
    const usedBytes = Math.min(this.#bytes, this.#inFlightBytes() + endedBytes + this.baseBytes);
    const targetBytes = Math.min(usedBytes, uncommittedBytes + this.baseBytes);
    this.#bytes = this.#hasGrown ? Math.max(targetBytes, usedBytes - SHRINK_SHARE * endedBytes) : targetBytes;
  }

  /** Call while writes queue. */
  grow(backlog: number, nowMs: number): void {
    if (backlog > 0) this.#idleSinceMs = nowMs;
    const steps = Math.floor((nowMs - this.#idleSinceMs) / GROWTH_MS);
    this.#idleSinceMs += steps * GROWTH_MS;
    if (steps > 0) this.#hasGrown = true;
    // At most doubles, because a long gap between two calls may mean a busy event loop and not an idle member.
    this.#bytes = Math.min(this.#bytes + steps * this.baseBytes, 2 * this.#bytes, this.#bytesMax);
  }

  tick(nowMs: number): void {
    const elapsedMs = nowMs - this.#sample.atMs;
    if (elapsedMs < DRAIN_MS) return;
    const endedOffset = this.#endedOffset();
    const drainedBytes = ((endedOffset - this.#sample.endedOffset) * DRAIN_MS) / elapsedMs;
    this.#sample = { atMs: nowMs, endedOffset };
    this.#bytesMax = Math.min(Math.max(drainedBytes, GROWTH_MAX * this.baseBytes), FAST_GROWTH_MAX * this.baseBytes);
    this.#bytes = Math.min(this.#bytes, this.#bytesMax);
  }

  #inFlightBytes(): number {
    return this.#offset - this.#endedOffset();
  }
}
