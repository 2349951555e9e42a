/**
 * The WAL's files, and the deletion of the oldest ones.
 *
 * Segments end early on a tight volume, so retention is counted in bytes: a limit of N files keeps as much of the log
 * as N full segments would. The newest file is never deleted, nor one that a restart from the newest mark needs.
 */
import { assert } from '#core/base/assert.ts';
import { codeOf } from '#core/base/thrown.ts';
import type { Backlog, LogUsage } from '#server/raft/durable-log.ts';
import { SEGMENT_BYTES, type SegmentName } from './format.ts';
import { segmentOf } from './recovery.ts';
import { WAL_FILES_MAX, type WalOptions } from './wal-options.ts';

/** The most files (2 GiB) kept for members that are receiving a snapshot and will need the entries after it. */
export const HELD_FILES_MAX = 32;

/** Says whether the oldest file is to go, provided that it is not needed. */
interface Deletion {
  readonly index: number;
  readonly isWanted: () => boolean;
  readonly onDeleted?: (lastIndex: number) => void;
}

export interface SegmentListOwner {
  readonly isOpen: () => boolean;
  /** Called when `isDeleting` becomes false. */
  readonly onIdle: () => void;
}

export class SegmentList {
  /** The index of the newest mark that is on disk. */
  markIndex: number | undefined;
  /** Entries after this index are kept, within HELD_FILES_MAX. */
  heldIndex = Infinity;
  readonly #options: WalOptions;
  readonly #owner: SegmentListOwner;
  readonly #fullBytes: number;
  /** Oldest first. */
  readonly #names: SegmentName[];
  /** The size of each file but the newest. */
  readonly #sizes: number[];
  #backlog: Backlog | undefined;
  /** The argument of the last release(). */
  #releasedIndex: number | undefined;
  #deletedBytes = 0;
  #isDeleting = false;

  constructor(options: WalOptions, names: readonly SegmentName[], owner: SegmentListOwner) {
    this.#options = options;
    this.#owner = owner;
    this.#fullBytes = options.segmentBytes ?? SEGMENT_BYTES;
    this.#names = [...names];
    // Every file has the full length, however early it ended.
    this.#sizes = names
      .slice(0, -1)
      .map(({ name }) => options.fs.allocatedBytes?.(`${options.dir}/${name}`) ?? this.#fullBytes);
  }

  get lastSeq(): number {
    return this.#names.at(-1)?.seq ?? 0;
  }

  get isDeleting(): boolean {
    return this.#isDeleting;
  }

  usage(): Omit<LogUsage, 'writtenBytes'> {
    const trimmableBytes = sum(this.#sizes.slice(0, this.#unneeded(Infinity)));
    const storedBytes = sum(this.#sizes) + 2 * this.#fullBytes;
    return { deletedBytes: this.#deletedBytes, trimmableBytes, backlogBytes: this.#backlogBytes(), storedBytes };
  }

  /** `previousBytes`: the size at which the file before it has ended. */
  add(name: SegmentName, previousBytes: number): void {
    assert(name.seq === this.lastSeq + 1, 'gap between WAL files', { seq: name.seq, lastSeq: this.lastSeq });
    this.#names.push(name);
    this.#sizes.push(previousBytes);
  }

  /** Whether a mark at `index` would make another file unneeded. */
  isFreedByMark(index: number): boolean {
    return segmentOf(this.#names, index) > Math.max(0, segmentOf(this.#names, this.markIndex ?? -1));
  }

  /** See DurableLog.release. */
  release(index: number): void {
    this.#releasedIndex = index;
    const onDeleted = (lastIndex: number): void => {
      if (this.#backlog !== undefined && lastIndex >= this.#backlog.index) this.#backlog.onOverflow(lastIndex);
    };
    const isHeld = (): boolean => this.#beforeBacklog() === 0 && this.#backlogBytes() <= (this.#backlog?.bytesMax ?? 0);
    this.#delete({ index, isWanted: () => this.#released() > 0 && !isHeld(), onDeleted });
  }

  /** See DurableLog.holdBacklog. */
  holdBacklog(backlog: Backlog): void {
    this.#backlog = backlog;
    if (this.#releasedIndex !== undefined) this.release(this.#releasedIndex);
  }

  /** See DurableLog.trim. */
  trim(index: number, bytes: number, onDeleted: (lastIndex: number) => void): void {
    const goalBytes = this.#deletedBytes + bytes;
    this.#delete({ index, isWanted: () => this.#deletedBytes < goalBytes, onDeleted });
  }

  /** How many of the oldest files the last release() allows to delete. */
  #released(): number {
    return Math.min(this.#unneeded(this.#releasedIndex ?? -1), this.#beyond(this.#options.filesMax ?? WAL_FILES_MAX));
  }

  /** How many of the oldest files the backup does not need. */
  #beforeBacklog(): number {
    return this.#backlog === undefined ? Infinity : Math.max(0, segmentOf(this.#names, this.#backlog.index));
  }

  #backlogBytes(): number {
    return sum(this.#sizes.slice(this.#beforeBacklog(), this.#released()));
  }

  /** How many of the oldest files exceed a limit of `filesMax`. */
  #beyond(filesMax: number): number {
    let count = this.#sizes.length;
    for (let keptBytes = 0; count > 0 && keptBytes < (filesMax - 1) * this.#fullBytes;)
      keptBytes += Math.min(this.#sizes[--count] as number, this.#fullBytes);
    return count;
  }

  /** How many of the oldest files are not held, and not needed for a restart from `index` or from the mark. */
  #unneeded(index: number): number {
    if (this.markIndex === undefined || this.#options.filesMax === 0) return 0;
    const unheld = Math.max(segmentOf(this.#names, this.heldIndex), this.#beyond(HELD_FILES_MAX));
    return Math.max(0, Math.min(unheld, segmentOf(this.#names, Math.min(index, this.markIndex))));
  }

  /** Removes the oldest file, then the next if that is still wanted. In this order a crash cannot leave a gap. */
  #delete(deletion: Deletion): void {
    if (this.#isDeleting || !this.#owner.isOpen() || this.#unneeded(deletion.index) === 0 || !deletion.isWanted())
      return;
    const { fs, dir, logger } = this.#options;
    const [oldest, next] = this.#names as [SegmentName, SegmentName];
    const restartIndex = Math.min(deletion.index, this.markIndex ?? -1);
    const isSuperseded = this.#names.some(({ index }, at) => at > 0 && index <= restartIndex);
    assert(isSuperseded, 'a restart needs the WAL file to be deleted', { name: oldest.name, restartIndex });
    const path = `${dir}/${oldest.name}`;
    this.#isDeleting = true;
    fs.removeAsync(path, (error) => {
      this.#isDeleting = false;
      // An operator may have deleted it for its space.
      if (error === undefined || codeOf(error) === 'ENOENT') {
        this.#names.shift();
        this.#deletedBytes += this.#sizes.shift() as number;
        logger.info('deleted a WAL file that is no longer needed', { path });
        deletion.onDeleted?.(next.index - 1);
        this.#delete(deletion);
        if (this.#isDeleting) return;
      } else {
        logger.warn('failed to delete a WAL file', { dir, error: String(error) });
        // Otherwise each holdBacklog() would try again.
        this.#releasedIndex = undefined;
      }
      fs.syncDirAsync(dir, (syncError) => {
        if (syncError !== undefined) logger.warn('failed to sync the WAL directory', { dir, error: syncError.message });
      });
      this.#owner.onIdle();
    });
  }
}

function sum(sizes: readonly number[]): number {
  return sizes.reduce((total, bytes) => total + bytes, 0);
}
