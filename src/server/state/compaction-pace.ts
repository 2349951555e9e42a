/**
 * Spreads a compaction over time while clients write. A WAL write waits behind the scattered requests of a commit on the
 * same disk, so the size of the compaction's batches sets the clients' p99, and their frequency sets the median.
 *
 * The compaction gets the larger of two allowances:
 *
 * - What the disk has to spare: batches whose commits take a few times as long as a WAL sync, with pauses between them.
 * - What the writes demand, on any disk. Otherwise the database would grow without bound.
 */

/** What deleting one version typically adds to the write buffer. */
export const VERSION_BYTES = 400;
export const BATCH_BYTES_MAX = 256 * 1024;
/** Below this size, a commit's fixed cost dominates. */
const BATCH_BYTES_MIN = 12 * 1024;
/** A write of one key adds one version, so at this pace compactions keep up. */
const VERSIONS_PER_WRITE = 1.25;
/** A batch covers the writes of this period, so that a busy member does not spend its disk on small commits. */
const DEMAND_PERIOD_MS = 500;
/** 1,500 versions per second. On a fast disk, this limits the CPU time. */
const SPARE_BYTES_PER_MS_MAX = 1.5 * VERSION_BYTES;
/** The share of the time in which the compaction's commits may run. */
const COMMIT_SHARE = 0.5;
/** A commit should take this time plus this many syncs. An empty one takes about four syncs on a journaling file system. */
const COMMIT_MS = 10;
const COMMIT_SYNCS = 5;
/** The fastest of this many recent syncs counts, because the compaction itself delays the others. */
const SYNC_SAMPLES = 32;
/** Without a write for the time of this many commits, up to a limit, the compaction runs at full speed. */
const IDLE_COMMITS = 50;
const IDLE_MS_MAX = 3000;

export interface CompactionPaceDeps {
  /** How many puts and deletes have been applied so far. */
  readonly writes: () => number;
  /** The durations of the latest WAL sync and the latest database commit. 0 before the first. */
  readonly lastSyncMs: () => number;
  readonly lastCommitMs: () => number;
  readonly monotonicMs: () => number;
}

export class CompactionPace {
  readonly #deps: CompactionPaceDeps;
  readonly #syncsMs: number[] = [];
  /** The time and the count of writes when pacing began, and the versions deleted since. */
  #startMs = 0;
  #startWrites = 0;
  #versions = 0;
  /** The count of writes, and when it last changed. */
  #writes: number;
  #writtenMs: number;
  /** The batch size that the commits so far suggest, and the rate that follows from it. */
  #spareBatchBytes = BATCH_BYTES_MIN;
  #spareBytesPerMs = SPARE_BYTES_PER_MS_MAX;
  /** What the disk has to spare as of #updatedMs. At most one batch, so that a pause is not followed by a burst. */
  #spareBytes = 0;
  #updatedMs: number;
  #isIdle = false;
  #isOverdue = false;

  constructor(deps: CompactionPaceDeps) {
    this.#deps = deps;
    this.#writes = deps.writes();
    this.#updatedMs = this.#writtenMs = deps.monotonicMs();
    this.#restart();
  }

  get batchBytes(): number {
    if (this.#isIdle) return BATCH_BYTES_MAX;
    const periods = Math.max(1, (this.#updatedMs - this.#startMs) / DEMAND_PERIOD_MS);
    const demanded = this.#demandedVersions;
    const demandedBytes = VERSION_BYTES * Math.max(demanded / periods, demanded - this.#versions);
    return Math.min(BATCH_BYTES_MAX, Math.max(this.#spareBatchBytes, demandedBytes));
  }

  /** Counts a step that has examined `versions`, and has added `bytes` to the write buffer. */
  add(versions: number, bytes: number): void {
    // The bytes overstate the deletions of long keys, and the versions those of a step that keeps most of them.
    this.#versions += Math.min(versions, bytes / VERSION_BYTES);
    this.#spareBytes = Math.max(this.#spareBytes - bytes, -this.#spareBatchBytes);
  }

  /** Call when a batch of this size has been committed. */
  committed(bytes: number): void {
    if (this.#isOverdue) return;
    const tookMs = Math.max(1, this.#deps.lastCommitMs());
    // The cost of a version varies, so the batch grows slowly, and shrinks at once.
    const fitting = Math.min((bytes * this.#targetMs) / tookMs, 1.25 * this.#spareBatchBytes);
    this.#spareBatchBytes = Math.min(BATCH_BYTES_MAX, Math.max(BATCH_BYTES_MIN, fitting));
    this.#spareBytesPerMs = Math.min(SPARE_BYTES_PER_MS_MAX, (COMMIT_SHARE * bytes) / tookMs);
  }

  /** The next compaction has been accepted, so the pace has proved too slow. It becomes that of a fast disk. */
  markOverdue(): void {
    this.#isOverdue = true;
    this.#spareBatchBytes = BATCH_BYTES_MAX;
    this.#spareBytesPerMs = SPARE_BYTES_PER_MS_MAX;
  }

  /** Whether the compaction should pause. It takes the samples, so it must be polled. */
  isAhead(): boolean {
    const [writes, syncMs, nowMs] = [this.#deps.writes(), this.#deps.lastSyncMs(), this.#deps.monotonicMs()];
    if (syncMs !== this.#syncsMs.at(-1) && this.#syncsMs.push(syncMs) > SYNC_SAMPLES) this.#syncsMs.shift();
    if (writes !== this.#writes) [this.#writes, this.#writtenMs] = [writes, nowMs];
    const gainedBytes = (nowMs - this.#updatedMs) * this.#spareBytesPerMs;
    this.#spareBytes = Math.min(this.#spareBytes + gainedBytes, this.#spareBatchBytes);
    this.#updatedMs = nowMs;
    this.#isIdle = nowMs - this.#writtenMs >= Math.min(IDLE_MS_MAX, IDLE_COMMITS * this.#targetMs);
    if (this.#isIdle) this.#restart();
    return this.#spareBytes < 0 && this.#versions > this.#demandedVersions;
  }

  /** How long a commit should take. */
  get #targetMs(): number {
    return COMMIT_MS + COMMIT_SYNCS * Math.min(this.#deps.lastSyncMs(), ...this.#syncsMs);
  }

  get #demandedVersions(): number {
    return VERSIONS_PER_WRITE * (this.#writes - this.#startWrites);
  }

  #restart(): void {
    this.#startMs = this.#updatedMs;
    this.#startWrites = this.#writes;
    this.#versions = 0;
  }
}
