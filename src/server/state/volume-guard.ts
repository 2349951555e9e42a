/**
 * Keeps a reserve free on the volumes of the data. When writes have used up the rest, NOSPACE is raised as for the quota: then
 * there is still room for what gives space back (deletes, compaction) and for what was accepted before. A deletion takes room before a
 * compaction gives any back, so the reserve grows with the keys: all of them can be deleted at once.
 */
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { StatVolume } from '../../ports/volume.ts';

/** A twentieth of the volume, no more than this; and what a deletion of all keys takes. */
const RESERVE_BYTES_MAX = 128 * 1024 ** 2;
const RESERVE_SHARE = 1 / 20;
/** In between, what was let through since the last look counts. */
const LOOK_MS = 100;
/** What one byte of a request takes on disk, about: in the log, and in the database with the pages it touches. */
const WRITE_FACTOR = 3;
/** The smallest room for a commit of the database; and for each byte that it writes, with the pages it touches. */
const COMMIT_BYTES_MIN = 256 * 1024;
const COMMIT_FACTOR = 2;
/** What a deletion of one key puts into the write buffer: three rows, with the key in each. */
const DELETION_BYTES = 59;
const DELETION_ROWS = 3;

export interface VolumeGuardDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** One for each volume, by the directory that lies there. The first is that of the database. */
  readonly volumes: ReadonlyMap<string, StatVolume>;
  /** Accepted, and not in the database yet. */
  readonly pendingBytes: () => number;
  /** How many keys are live, and about how many bytes they have together, without their values. */
  readonly liveKeys: () => { readonly count: number; readonly bytes: number };
  /** Free pages in the database file, which commits use before the file grows. */
  readonly reusableBytes: () => number;
}

export class VolumeGuard {
  readonly #deps: VolumeGuardDeps;
  #lookedMs = -Infinity;
  /** Room above the reserve on the fullest volume, at the last look; and bare. */
  #roomBytes = Infinity;
  #freeBytes = Infinity;
  /** On the volume of the database. */
  #commitBytes = Infinity;
  #grantedBytes = 0;
  #isShort = false;
  #isRefused = false;

  constructor(deps: VolumeGuardDeps) {
    this.#deps = deps;
  }

  /**
   * Whether the volume does not take what is written, whatever it says is free: so do volumes that get their blocks from a pool
   * when they first use them, and the pool is empty.
   */
  set isRefused(isRefused: boolean) {
    this.#isRefused = isRefused;
  }

  /** Whether a request that costs so much may still be let through. */
  hasRoom(costBytes: number): boolean {
    this.#look();
    const cost = costBytes * WRITE_FACTOR;
    const roomBytes = this.#roomBytes - this.#deps.pendingBytes() * WRITE_FACTOR;
    const isShort = this.#isRefused || this.#grantedBytes + cost > roomBytes;
    if (!isShort) this.#grantedBytes += cost;
    if (isShort !== this.#isShort) this.#tell(isShort);
    return !isShort;
  }

  /** Whether what waits probably fits into the database. A commit that does not takes the last room from the log for a moment. */
  hasSpaceToCommit(): boolean {
    this.#look();
    const { pendingBytes, reusableBytes } = this.#deps;
    return this.#commitBytes + reusableBytes() >= COMMIT_BYTES_MIN + COMMIT_FACTOR * pendingBytes();
  }

  /** Call every second, also without writes: a volume that is not asked for is no longer polled, and the next look at it blocks. */
  refresh(): void {
    this.#look();
  }

  #look(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#lookedMs < LOOK_MS) return;
    this.#lookedMs = nowMs;
    this.#grantedBytes = 0;
    this.#roomBytes = Infinity;
    this.#freeBytes = Infinity;
    this.#commitBytes = Infinity;
    const { count, bytes } = this.#deps.liveKeys();
    const deletionBytes = COMMIT_FACTOR * (count * DELETION_BYTES + bytes * DELETION_ROWS);
    for (const [at, look] of [...this.#deps.volumes.values()].entries()) {
      const space = look();
      if (space === undefined) continue;
      if (at === 0) this.#commitBytes = space.freeBytes;
      const ownBytes = Math.min(RESERVE_BYTES_MAX, space.totalBytes * RESERVE_SHARE);
      const reserveBytes = ownBytes + (at === 0 ? deletionBytes : 0);
      this.#roomBytes = Math.min(this.#roomBytes, space.freeBytes - reserveBytes);
      this.#freeBytes = Math.min(this.#freeBytes, space.freeBytes);
    }
  }

  #tell(isShort: boolean): void {
    this.#isShort = isShort;
    const { logger, volumes } = this.#deps;
    const fields = { 'free-bytes': this.#freeBytes, directories: [...volumes.keys()].join() };
    if (isShort) logger.warn('the volume of the data is nearly full', fields);
    else logger.info('the volume of the data has room again', fields);
  }
}
