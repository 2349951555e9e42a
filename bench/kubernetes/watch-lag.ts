/** How far a watcher is behind: the time since the oldest acknowledgement whose event it has not received. */
export class WatchLag {
  /** The time of each acknowledgement that is ahead of the watcher, by revision, oldest first. */
  readonly #acknowledgedMs = new Map<number, number>();
  #received = 0;

  onAcknowledged(revision: number, nowMs: number): void {
    if (revision > this.#received) this.#acknowledgedMs.set(revision, nowMs);
  }

  /** Returns the lag of this event; 0 if it arrives before the acknowledgement. */
  onEvent(revision: number, nowMs: number): number {
    this.#received = revision;
    const sinceMs = this.#acknowledgedMs.get(revision) ?? nowMs;
    this.#acknowledgedMs.delete(revision);
    return nowMs - sinceMs;
  }

  currentMs(nowMs: number): number {
    // A new watch skips the revisions before its start, so these were never due.
    for (const [revision, sinceMs] of this.#acknowledgedMs) if (revision > this.#received) return nowMs - sinceMs;
    return 0;
  }

  /** Returns the lag at the cancellation. The outstanding events will never arrive. */
  onCancelled(nowMs: number): number {
    const lagMs = this.currentMs(nowMs);
    this.#acknowledgedMs.clear();
    return lagMs;
  }
}
