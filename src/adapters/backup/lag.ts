/** Measures for how long a leader has had committed entries that are not in the backup, whether or not it could apply them. */
export class BackupLag {
  /** Monotonic time at which everything committed is known to be in the backup. undefined: this member does not lead. */
  #completeMs: number | undefined;
  /** The oldest observed commit index that the backup has not reached. */
  #awaited: { readonly index: number; readonly atMs: number } | undefined;

  /** This member leads at `nowMs`. */
  lead(nowMs: number): void {
    this.#completeMs ??= nowMs;
  }

  follow(): void {
    this.#completeMs = undefined;
    this.#awaited = undefined;
  }

  /** The backup can be restored up to `index`. The commit index was `commitIndex` at `atMs`. */
  reached(index: number, commitIndex: number, atMs: number): void {
    if (this.#completeMs === undefined) return;
    const observed = { index: commitIndex, atMs };
    for (const each of [this.#awaited, observed]) {
      if (each !== undefined && each.index > index) {
        this.#awaited = each;
        return;
      }
      this.#completeMs = each?.atMs ?? this.#completeMs;
    }
    this.#awaited = undefined;
  }

  /** 0 on a member that does not lead. */
  seconds(nowMs: number): number {
    return (nowMs - (this.#completeMs ?? nowMs)) / 1000;
  }
}
