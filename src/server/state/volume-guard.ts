/**
 * Keeps a reserve free on the data volumes. When writes have used the rest, NOSPACE is raised as for the quota. The
 * reserve leaves space for writes already accepted, and for the deletes and compactions that free space. A delete
 * consumes space until it is compacted, so the reserve grows with the keys: all of them can be deleted at once.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { StatVolume } from '#core/ports/volume.ts';

/** The base reserve is 5% of the volume, up to this limit. The space to delete all keys is added to it. */
const RESERVE_BYTES_MAX = 128 * 1024 ** 2;
const RESERVE_SHARE = 1 / 20;
/** How often free space is sampled. Between samples, admitted writes are subtracted from it. */
const SAMPLE_MS = 100;
/** Approximate disk bytes per request byte: in the WAL, and in the database with the pages it touches. */
const WRITE_FACTOR = 3;
/** The space that a commit needs: a minimum, plus a factor per written byte for the pages it touches. */
const COMMIT_BYTES_MIN = 256 * 1024;
const COMMIT_FACTOR = 2;
/** Deleting a key adds three rows to the write buffer: a fixed overhead, plus the key in each row. */
const DELETION_BYTES = 59;
const DELETION_ROWS = 3;

export interface VolumeGuardDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** One entry per volume, keyed by a directory on it. The first is the database's volume. */
  readonly volumes: ReadonlyMap<string, StatVolume>;
  /** Bytes that are accepted but not yet in the database. */
  readonly pendingBytes: () => number;
  /** The number of live keys and their approximate total size, excluding values. */
  readonly liveKeys: () => { readonly count: number; readonly bytes: number };
  /** Free pages in the database file, which commits use before the file grows. */
  readonly reusableBytes: () => number;
}

export class VolumeGuard {
  readonly #deps: VolumeGuardDeps;
  #sampledMs = -Infinity;
  /** Free bytes on the fullest volume at the last sample: above the reserve, and in total. */
  #usableBytes = Infinity;
  #freeBytes = Infinity;
  /** Free bytes on the database's volume. */
  #commitBytes = Infinity;
  /** The part of them above the reserve. */
  #growthBytes = Infinity;
  #grantedBytes = 0;
  #isShort = false;
  #isRefused = false;

  constructor(deps: VolumeGuardDeps) {
    this.#deps = deps;
  }

  /**
   * Set while the volume rejects writes, whatever free space it reports. A thin-provisioned volume does this when its
   * pool is exhausted.
   */
  set isRefused(isRefused: boolean) {
    this.#isRefused = isRefused;
  }

  /** Whether the free space of the database's volume is within the largest base reserve. */
  get isNearlyFull(): boolean {
    this.#sample();
    return this.#commitBytes <= RESERVE_BYTES_MAX;
  }

  /** By how much the database file can grow before NOSPACE is raised. -Infinity while the volume rejects writes. */
  get spareBytes(): number {
    this.#sample();
    return this.#isRefused ? -Infinity : this.#growthBytes - this.#deps.pendingBytes() * WRITE_FACTOR;
  }

  /** Whether a request of this cost may be admitted. If so, the cost counts as used until the next sample. */
  hasRoom(costBytes: number): boolean {
    this.#sample();
    const cost = costBytes * WRITE_FACTOR;
    const usableBytes = this.#usableBytes - this.#deps.pendingBytes() * WRITE_FACTOR;
    const isShort = this.#isRefused || this.#grantedBytes + cost > usableBytes;
    if (!isShort) this.#grantedBytes += cost;
    if (isShort !== this.#isShort) this.#reportChange(isShort);
    return !isShort;
  }

  /**
   * Whether the pending writes probably fit in the database. A commit that does not fit briefly takes the WAL's last
   * free space.
   */
  hasSpaceToCommit(): boolean {
    this.#sample();
    const { pendingBytes, reusableBytes } = this.#deps;
    return this.#commitBytes + reusableBytes() >= COMMIT_BYTES_MIN + COMMIT_FACTOR * pendingBytes();
  }

  /** Call every second, even without writes. Otherwise polling of the volume stops, and the next sample blocks. */
  refresh(): void {
    this.#sample();
  }

  #sample(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#sampledMs < SAMPLE_MS) return;
    this.#sampledMs = nowMs;
    this.#grantedBytes = 0;
    this.#usableBytes = Infinity;
    this.#freeBytes = Infinity;
    this.#commitBytes = Infinity;
    this.#growthBytes = Infinity;
    const { count, bytes } = this.#deps.liveKeys();
    const deletionBytes = COMMIT_FACTOR * (count * DELETION_BYTES + bytes * DELETION_ROWS);
    for (const [at, statVolume] of [...this.#deps.volumes.values()].entries()) {
      const space = statVolume();
      if (space === undefined) continue;
      if (at === 0) this.#commitBytes = space.freeBytes;
      const ownBytes = Math.min(RESERVE_BYTES_MAX, space.totalBytes * RESERVE_SHARE);
      const reserveBytes = ownBytes + (at === 0 ? deletionBytes : 0);
      if (at === 0) this.#growthBytes = space.freeBytes - reserveBytes;
      this.#usableBytes = Math.min(this.#usableBytes, space.freeBytes - reserveBytes);
      this.#freeBytes = Math.min(this.#freeBytes, space.freeBytes);
    }
  }

  #reportChange(isShort: boolean): void {
    this.#isShort = isShort;
    const { logger, volumes } = this.#deps;
    const fields = { 'free-bytes': this.#freeBytes, directories: [...volumes.keys()].join() };
    if (isShort) logger.warn('the volume of the data is nearly full', fields);
    else logger.info('the volume of the data has room again', fields);
  }
}
