/**
 * Spreads a compaction over time while clients write. At full speed its scattered writes would use all of a disk's IOPS,
 * and the WAL would wait behind them.
 */

/** A write of one key adds one version, so at this pace compactions keep up. */
const VERSIONS_PER_WRITE = 1.25;
const VERSIONS_PER_SECOND_MIN = 1500;
/** What deleting one version typically adds to the write buffer. */
const VERSION_BYTES = 400;
/** Without a write for this long, the compaction runs at full speed. */
const IDLE_MS = 500;

export interface CompactionPaceDeps {
  readonly writes: () => number;
  readonly monotonicMs: () => number;
}

export class CompactionPace {
  readonly #deps: CompactionPaceDeps;
  /** The time and the count of writes when pacing began, and the bytes added since. */
  #startMs = 0;
  #startWrites = 0;
  #bytes = 0;
  /** The count of writes, and when it last changed. */
  #writes: number;
  #writtenMs: number;

  constructor(deps: CompactionPaceDeps) {
    this.#deps = deps;
    this.#writes = deps.writes();
    this.#writtenMs = deps.monotonicMs();
    this.#restart(this.#writtenMs);
  }

  /** Counts bytes that the compaction has added to the write buffer. */
  add(bytes: number): void {
    this.#bytes += bytes;
  }

  /** Whether the compaction should pause. */
  isAhead(): boolean {
    if (this.#bytes === 0) return false;
    const [writes, nowMs] = [this.#deps.writes(), this.#deps.monotonicMs()];
    if (writes !== this.#writes) [this.#writes, this.#writtenMs] = [writes, nowMs];
    if (nowMs - this.#writtenMs >= IDLE_MS) this.#restart(nowMs);
    const versions = Math.max(
      VERSIONS_PER_WRITE * (writes - this.#startWrites),
      (VERSIONS_PER_SECOND_MIN * (nowMs - this.#startMs)) / 1000,
    );
    return this.#bytes > versions * VERSION_BYTES;
  }

  #restart(nowMs: number): void {
    this.#startMs = nowMs;
    this.#startWrites = this.#writes;
    this.#bytes = 0;
  }
}
