/**
 * Keeps a reserve free on the data volumes. When writes have used the rest, NOSPACE is raised as for the quota. The
 * reserve leaves space for writes already accepted, and for the deletes and compactions that free space. A delete
 * consumes space until it is compacted, so the reserve grows with the keys: all of them can be deleted at once.
 *
 * A compaction frees pages inside the database file, and returns nothing to the volume. Writes resume nevertheless:
 * - Free pages pay for the database's part of a write, if no reader pins them and enough of them are adjacent.
 * - They cannot hold the WAL. So the file stops growing a headroom before the reserve, and the WAL can cycle in that
 *   headroom (wal-trimmer.ts).
 */
import type { FreePages } from '#core/mvcc/backend.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { StatVolume, VolumeSpace } from '#core/ports/volume.ts';
import type { LogUsage } from '../raft/durable-log.ts';

/** The base reserve is 5% of the volume, up to this limit. The space to delete all keys is added to it. */
const RESERVE_BYTES_MAX = 128 * 1024 ** 2;
const RESERVE_SHARE = 1 / 20;
/** The WAL's headroom has the same limit, and holds this many segments of a trimmed WAL. */
const HEADROOM_SHARE = 1 / 10;
const HEADROOM_SEGMENTS = 8;
/** Segments get short this far before the volume is tight, so that a trim need not take most of the log at once. */
const SHORT_SEGMENTS_LEAD_BYTES = 128 * 1024 ** 2;
/** See marginBytes: this much for a sudden burst, or the headroom if that is less, plus the writes of about MARGIN_MS. */
const MARGIN_BYTES_MAX = 32 * 1024 ** 2;
const MARGIN_MS = 1000;
/** Free pages spare the WAL a trim only if their runs would hold a request of the default size limit. */
const LARGE_VALUE_BYTES = 1.5 * 1024 ** 2;
/**
 * The backup's backlog leaves this share of the volume free. By default, the kubelet evicts pods below 10%, or below 15%
 * if the images share the file system.
 */
export const BACKLOG_FREE_SHARE = 1 / 5;
/** A small database has few pages to reuse, so the headroom is at most this share of its file. */
const HEADROOM_FILE_SHARE = 1 / 4;
/**
 * Writes leave this much of the free pages to compactions, or the base reserve if that is less. Otherwise each compaction
 * would grow the file a little further into the headroom. It holds several commits, because a page is reused late.
 */
const COMPACTION_BYTES_MAX = 16 * 1024 ** 2;
const COMPACTION_COMMITS = 8;
/** How often free space is sampled. Between samples, admitted writes are subtracted from it. */
const SAMPLE_MS = 100;
/** Listing the free pages blocks the event loop, so it gets about this share of the time. */
const LISTING_SHARE = 1 / 50;
const LISTING_PAUSE_MS_MAX = 1000;
/** The space that a commit needs: a minimum, plus a factor per written byte for the pages it touches. */
const COMMIT_BYTES_MIN = 256 * 1024;
export const COMMIT_FACTOR = 2;
/** Approximate disk bytes per request byte: in the WAL, and in the database. */
const WRITE_FACTOR = 1 + COMMIT_FACTOR;
/** Deleting a key adds three rows to the write buffer: a fixed overhead, plus the key in each row. */
const DELETION_BYTES = 59;
const DELETION_ROWS = 3;

export interface VolumeGuardDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** One entry per volume, keyed by a directory on it. The first is the database's volume, and the last the WAL's. */
  readonly volumes: ReadonlyMap<string, StatVolume>;
  /** Bytes that are accepted but not yet in the database. */
  readonly pendingBytes: () => number;
  /** The number of live keys and their approximate total size, excluding values. */
  readonly liveKeys: () => { readonly count: number; readonly bytes: number };
  readonly fileBytes: () => number;
  /** All free pages in the database file, including pinned and scattered ones. */
  readonly reusableBytes: () => number;
  /** See Backend.freePages. */
  readonly freePages: () => FreePages | undefined;
  readonly logUsage?: () => Pick<LogUsage, 'trimmableBytes' | 'writtenBytes'>;
}

const UNKNOWN: VolumeSpace = { freeBytes: Infinity, totalBytes: Infinity };

export class VolumeGuard {
  readonly #deps: VolumeGuardDeps;
  #sampledMs = -Infinity;
  /** As of the last sample. */
  #database = UNKNOWN;
  /** undefined if the WAL shares the database's volume. */
  #wal: VolumeSpace | undefined;
  #deletionBytes = 0;
  #headroomBytes = 0;
  /** What a trim of the WAL would return to the database's volume. */
  #trimmableBytes = 0;
  /** The WAL's total of written bytes, and the part of about the last MARGIN_MS. */
  #loggedBytes = 0;
  #recentBytes = 0;
  /** The cost that must fit before NOSPACE is cleared. 0 while writes are admitted. */
  #resumeBytes = 0;
  /** The cost of the writes admitted since the last sample. */
  #grantedBytes = 0;
  /** Renewed only while the database's volume is tight. */
  #freePages: FreePages | undefined;
  /** The free pages that the last listing left out. undefined while the volume is not tight. */
  #unusableBytes: number | undefined;
  #listAgainMs = -Infinity;
  /** The largest write admitted since the last commit, and in the interval before it. Earlier ones are committed. */
  #largestBytes = 0;
  #largestBeforeBytes = 0;
  /** The largest write refused since the last admitted one. undefined if none was. */
  #refusedBytes: number | undefined;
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

  /** Whether the database's volume has at most the largest base reserve and the headroom free, even after a trim. */
  get isNearlyFull(): boolean {
    this.#sample();
    return this.#database.freeBytes + this.#trimmableBytes <= RESERVE_BYTES_MAX + this.#headroomBytes;
  }

  /** Whether the database file is close to the size at which it must stop growing. */
  get isTight(): boolean {
    return this.spareBytes < 2 * headroomOf(this.#database);
  }

  /** The size of the WAL's segments while a trim may soon be needed. Otherwise undefined. */
  get shortSegmentBytes(): number | undefined {
    const slackBytes = -this.walShortageBytes;
    const headroomBytes = headroomOf(this.#wal ?? this.#database);
    return slackBytes < headroomBytes + SHORT_SEGMENTS_LEAD_BYTES ? headroomBytes / HEADROOM_SEGMENTS : undefined;
  }

  /** How much space the WAL must give up so that writes keep their margin. Negative if they have more. */
  get walShortageBytes(): number {
    this.#sample();
    if (this.#wal !== undefined) return this.#marginOf(this.#wal) - this.#spareOf(this.#wal);
    const valueBytes = Math.max(LARGE_VALUE_BYTES, this.#largestBytes, this.#refusedBytes ?? 0);
    // While free pages pay for the database, the WAL may use the half of its headroom that #canAffordGrowth leaves.
    const creditBytes = Math.min(this.#creditBytes(valueBytes), this.#deletionBytes + this.#headroomBytes / 2);
    // A rejected commit is no evidence: the disk may be broken, and the repair would need the WAL.
    return this.marginBytes + this.#headroomBytes + this.#deletionBytes - creditBytes - this.#spareOf(this.#database);
  }

  /**
   * How much the WAL may still grow for the backup. Negative if it must shrink. It leaves space for one copy of the
   * database, so that the backlog prevents no defragmentation or snapshot.
   */
  get backlogSpaceBytes(): number {
    this.#sample();
    const { freeBytes, totalBytes } = this.#wal ?? this.#database;
    if (totalBytes === Infinity) return Infinity;
    const needsCopy = this.#wal === undefined && this.#database.hasCopy !== true;
    return freeBytes - BACKLOG_FREE_SHARE * totalBytes - (needsCopy ? this.#deps.fileBytes() : 0);
  }

  /** With fewer available bytes, writes are about to be refused. It covers the time that freeing space takes. */
  get marginBytes(): number {
    this.#sample();
    return this.#marginOf(this.#database);
  }

  /** The part of spareBytes that a temporary file can take without costing writes or WAL entries. */
  get spillBytesMax(): number {
    this.#sample();
    return this.#database.hasCopy === true ? 0 : this.spareBytes - this.#headroomBytes - this.marginBytes;
  }

  /** The free pages of the database that are not known to be usable. A reader's pin makes them grow. */
  get unusableBytes(): number {
    this.#sample();
    return this.#unusableBytes ?? this.#deps.reusableBytes();
  }

  /** The space for other files beside the database, above the reserve. -Infinity while the volume rejects writes. */
  get spareBytes(): number {
    this.#sample();
    return this.#isRefused ? -Infinity : this.#spareOf(this.#database) - this.#deletionBytes;
  }

  /** How many more bytes of pages the database can use before NOSPACE is raised, in its file or by growing. */
  get availableBytes(): number {
    this.#sample();
    return this.#isRefused ? -Infinity : this.#growableBytes() + this.#creditBytes(this.#largestBytes);
  }

  /**
   * As availableBytes, as evidence of a shortage. A rejected commit is none, because the disk may be broken. Free pages
   * are listed only while the volume is tight, so until then all of them count.
   */
  get estimatedFreeBytes(): number {
    this.#sample();
    const pagesBytes =
      this.#unusableBytes === undefined
        ? Math.max(0, this.#deps.reusableBytes() - this.#compactionBytes())
        : this.#creditBytes(this.#largestBytes);
    return this.#growableBytes() + pagesBytes;
  }

  /** How many bytes of live rows one commit of a compaction may copy. undefined if the whole database would fit. */
  get rewriteBytesMax(): number | undefined {
    const { fileBytes, reusableBytes } = this.#deps;
    const growthBytes = this.spareBytes - this.#headroomBytes;
    if (growthBytes >= fileBytes() - reusableBytes()) return undefined;
    return Math.max(growthBytes, this.#compactionBytes()) / COMPACTION_COMMITS;
  }

  /** The part of the database's volume that the file may not grow into. */
  get reservedBytes(): number {
    this.#sample();
    return reserveOf(this.#database) + this.#deletionBytes + this.#headroomBytes;
  }

  /** Whether a request of this cost may be admitted. If so, the cost counts as used until the next sample. */
  hasRoom(costBytes: number): boolean {
    this.#sample();
    const fits = this.#fits(costBytes, costBytes);
    if (fits) {
      this.#grantedBytes += costBytes;
      this.#largestBytes = Math.max(this.#largestBytes, costBytes);
    }
    this.#setRefused(fits ? undefined : Math.max(this.#refusedBytes ?? 0, costBytes));
    return fits;
  }

  /** Whether NOSPACE may be cleared: writes of this total cost fit, or fewer on a small volume. */
  hasRoomToResume(costBytes: number): boolean {
    this.#sample();
    const reserveBytes = Math.min(reserveOf(this.#database), reserveOf(this.#wal ?? UNKNOWN));
    // Each time the alarm is cleared, peers may admit a few more writes of the size that did not fit here.
    const valueBytes = this.#canAffordGrowth() ? 0 : (this.#refusedBytes ?? 0);
    this.#resumeBytes = Math.min(costBytes, reserveBytes / 4);
    const fits = this.#fits(this.#resumeBytes, valueBytes);
    if (fits) this.#setRefused(undefined);
    return fits;
  }

  /**
   * Whether the pending writes probably fit in the database. A commit that does not fit briefly takes the WAL's last
   * free space.
   */
  hasSpaceToCommit(): boolean {
    this.#sample();
    const { pendingBytes, reusableBytes } = this.#deps;
    return this.#database.freeBytes + reusableBytes() >= COMMIT_BYTES_MIN + COMMIT_FACTOR * pendingBytes();
  }

  /** Call after each commit. Under load, the free pages can be listed at no other time. */
  committed(): void {
    this.#largestBeforeBytes = this.#largestBytes;
    this.#largestBytes = 0;
    this.#listFreePages();
  }

  /** Call every second, even without writes. Otherwise polling of the volume stops, and the next sample blocks. */
  refresh(): void {
    this.#sample();
  }

  /** `valueBytes`: the largest of the writes that cost `costBytes` together. */
  #fits(costBytes: number, valueBytes: number): boolean {
    if (this.#isRefused) return false;
    const newBytes = this.#grantedBytes + costBytes;
    if (this.#wal !== undefined && WRITE_FACTOR * newBytes > this.#spareOf(this.#wal)) return false;
    const logBytes = this.#deps.pendingBytes() + newBytes;
    const pageBytes = COMMIT_FACTOR * logBytes;
    const growthBytes = Math.max(
      pageBytes - this.#creditBytes(Math.max(valueBytes, this.#largestBytes, this.#largestBeforeBytes)),
      pageBytes + this.#deletionBytes - this.#creditBytes(0),
    );
    const reserveBytes = reserveOf(this.#database);
    // The deletes that freed the pages have used a part of the reserve, so the WAL may use half of it too.
    const keptBytes = growthBytes > 0 ? growthBytes + this.#headroomBytes + reserveBytes : reserveBytes / 2;
    return logBytes + keptBytes <= this.#database.freeBytes;
  }

  /** A value may share a block with others, and then need a longer run than its own. If there is none, the file grows. */
  #creditBytes(valueBytes: number): number {
    const pages = this.#freePages;
    const bytes =
      pages?.bytesFor(this.#canAffordGrowth() ? valueBytes : Math.max(valueBytes, pages.sharedBytesMax)) ?? 0;
    return Math.max(0, bytes - this.#compactionBytes());
  }

  /** How much the file may grow before NOSPACE is raised, if the WAL is trimmed. As of the last sample. */
  #growableBytes(): number {
    return this.#spareOf(this.#database) - this.#deletionBytes + this.#trimmableBytes - this.#headroomBytes;
  }

  #compactionBytes(): number {
    return Math.min(COMPACTION_BYTES_MAX, reserveOf(this.#database));
  }

  /** Whether the WAL would survive an unexpected growth of the file. */
  #canAffordGrowth(): boolean {
    return this.#database.freeBytes >= reserveOf(this.#database) + this.#headroomBytes / 2;
  }

  #marginOf(space: VolumeSpace): number {
    return Math.min(MARGIN_BYTES_MAX, headroomOf(space)) + WRITE_FACTOR * (this.#recentBytes + this.#resumeBytes);
  }

  #spareOf(space: VolumeSpace): number {
    return space.freeBytes - reserveOf(space) - WRITE_FACTOR * this.#deps.pendingBytes();
  }

  #sample(): void {
    const { clock, volumes, liveKeys, fileBytes } = this.#deps;
    const nowMs = clock.monotonicMs();
    // A defragmentation takes the free pages away at once, so the headroom must shrink at once too.
    if (nowMs - this.#sampledMs < SAMPLE_MS && this.#headroomBytes <= HEADROOM_FILE_SHARE * fileBytes()) return;
    const { writtenBytes = 0, trimmableBytes = 0 } = this.#deps.logUsage?.() ?? {};
    this.#recentBytes *= Math.exp((this.#sampledMs - nowMs) / MARGIN_MS);
    this.#recentBytes += writtenBytes - this.#loggedBytes;
    this.#loggedBytes = writtenBytes;
    this.#sampledMs = nowMs;
    this.#grantedBytes = 0;
    const { count, bytes } = liveKeys();
    this.#deletionBytes = COMMIT_FACTOR * (count * DELETION_BYTES + bytes * DELETION_ROWS);
    const [database = UNKNOWN, wal] = Array.from(volumes.values(), (statVolume) => statVolume() ?? UNKNOWN);
    this.#database = database;
    this.#wal = wal?.device !== undefined && wal.device === database.device ? undefined : wal;
    this.#trimmableBytes = this.#wal === undefined ? trimmableBytes : 0;
    this.#headroomBytes =
      this.#wal === undefined ? Math.min(headroomOf(database), HEADROOM_FILE_SHARE * fileBytes()) : 0;
    this.#listFreePages();
  }

  #listFreePages(): void {
    const { clock, freePages } = this.#deps;
    if (!this.isTight) this.#unusableBytes = undefined;
    if (!this.isTight || clock.monotonicMs() < this.#listAgainMs) return;
    const startMs = clock.monotonicMs();
    const listed = freePages();
    if (listed === undefined) return;
    this.#freePages = listed;
    this.#unusableBytes = this.#deps.reusableBytes() - listed.bytesFor(0);
    this.#listAgainMs = startMs + Math.min(LISTING_PAUSE_MS_MAX, (clock.monotonicMs() - startMs) / LISTING_SHARE);
  }

  #setRefused(bytes: number | undefined): void {
    const isChange = (bytes === undefined) !== (this.#refusedBytes === undefined);
    this.#refusedBytes = bytes;
    if (bytes === undefined) this.#resumeBytes = 0;
    if (!isChange) return;
    const { logger, volumes } = this.#deps;
    const freeBytes = Math.min(this.#database.freeBytes, this.#wal?.freeBytes ?? Infinity);
    const fields = { 'free-bytes': freeBytes, directories: [...volumes.keys()].join() };
    if (bytes === undefined) logger.info('the volume of the data has room again', fields);
    else logger.warn('the volume of the data is nearly full', fields);
  }
}

function reserveOf({ totalBytes }: VolumeSpace): number {
  return Math.min(RESERVE_BYTES_MAX, totalBytes * RESERVE_SHARE);
}

function headroomOf({ totalBytes }: VolumeSpace): number {
  return Math.min(RESERVE_BYTES_MAX, totalBytes * HEADROOM_SHARE);
}
