import { assert } from '#core/base/assert.ts';
import type { File, IoDone } from '#core/ports/file-system.ts';
import type { WriteProgress } from '#server/disk/write-progress.ts';
import { isNoSpace } from '../disk-full.ts';
import type { WalOptions } from './wal-options.ts';

/** How far ahead of the log's end the file is filled with zeros, and in what steps. */
const ZERO_AHEAD_BYTES = 2 << 20;
const ZERO_STEP_BYTES = 256 << 10;
/** Above this mean size of a write, the zeros would nearly double the device's bytes to save a small part of each sync. */
const FILL_WRITE_BYTES_MAX = 8 << 10;
/** The mean covers about this many writes. */
const MEAN_WRITES = 64;
const PAGE_BYTES = 4096;
/** A larger write is split, so that a slow disk shows progress. A multiple of the sector size: a crash leaves whole sectors of zeros. */
const WRITE_CHUNK_BYTES = 4 << 20;
const ZEROS = new Uint8Array(ZERO_STEP_BYTES);

/**
 * A WAL file that is open for appending. Writes are contiguous, and only one is in flight at a time.
 *
 * The file is sparse and has its full length from the start. A sync that must allocate blocks also waits for the file
 * system's journal. To avoid that, the file is filled with zeros ahead of the log's end in the background, so that a
 * sync writes only data. A write never runs concurrently with a fill of the same bytes.
 *
 * The fill pauses while writes are large. Recovery does not depend on it, because a hole reads as zeros too.
 */
export class SegmentFile {
  /** The file is filled up to this length. */
  limitBytes: number;
  readonly #file: File;
  readonly #fillAllowed: boolean;
  readonly #progress: WriteProgress | undefined;
  /** Where the next write goes; everything before it is on disk. */
  #offset: number;
  /** Blocks are allocated up to this offset, which may be less than #offset. */
  #zeroedTo: number;
  /** Where the fill under way begins. */
  #fillFrom: number | undefined;
  #fillFailed = false;
  #fillError: Error | undefined;
  /** The write or close that waits for the fill in flight. */
  #afterFill: (() => void) | undefined;
  #writing = false;
  #hadLink = false;
  #writes = 0;
  #meanWriteBytes = 0;

  constructor(file: File, offset: number, limitBytes: number, options: Pick<WalOptions, 'fillAhead' | 'progress'>) {
    this.#file = file;
    this.#offset = offset;
    this.#zeroedTo = offset;
    this.limitBytes = limitBytes;
    this.#fillAllowed = options.fillAhead ?? true;
    this.#progress = options.progress;
  }

  get offset(): number {
    return this.#offset;
  }

  /** Appends off the caller's thread. `bytes` must not change until `done`. */
  write(bytes: Uint8Array, done: IoDone): void {
    assert(!this.#writing, 'WAL write beside another', { offset: this.#offset });
    this.#writing = true;
    if (this.#fillFrom !== undefined && this.#offset + bytes.length > this.#fillFrom) {
      this.#afterFill = () => this.#write(bytes, done);
    } else {
      this.#write(bytes, done);
    }
  }

  /**
   * Some file systems report a link count of 0 for every file, so only a count that has fallen to 0 proves a deletion.
   * Make the first call once the file has its final name. `done` may be called synchronously.
   */
  checkDeleted(done: (isDeleted: boolean) => void): void {
    if (this.#file.linksAsync === undefined) return done(false);
    this.#file.linksAsync((links) => {
      this.#hadLink ||= (links ?? 0) > 0;
      done(this.#hadLink && links === 0);
    });
  }

  /** Starts to fill the next step, unless enough is filled. */
  fillAhead(): void {
    if (!this.#fillAllowed || this.#fillFailed || this.#fillFrom !== undefined || this.#writing) return;
    if (this.#meanWriteBytes > FILL_WRITE_BYTES_MAX) return;
    const from = Math.max(this.#zeroedTo, Math.ceil(this.#offset / PAGE_BYTES) * PAGE_BYTES);
    const to = Math.min(from + ZERO_STEP_BYTES, this.limitBytes);
    if (from >= to || to > this.#offset + ZERO_AHEAD_BYTES) return;
    this.#fillFrom = from;
    this.#file.writeDurableAsync(ZEROS.subarray(0, to - from), from, (error) => this.#filled(to, error));
  }

  /** `done` is called when nothing touches the file any more. */
  close(done: () => void): void {
    assert(!this.#writing, 'WAL file closed during a write', { offset: this.#offset });
    this.#fillFailed = true;
    const close = (): void => {
      this.#file.close();
      done();
    };
    if (this.#fillFrom === undefined) close();
    else this.#afterFill = close;
  }

  #write(bytes: Uint8Array, done: IoDone): void {
    const ended: IoDone = (error) => {
      this.#writing = false;
      if (error === undefined) {
        this.#offset += bytes.length;
        this.#meanWriteBytes += (bytes.length - this.#meanWriteBytes) / Math.min(++this.#writes, MEAN_WRITES);
        this.fillAhead();
      }
      done(error);
    };
    if (this.#fillError !== undefined) ended(this.#fillError);
    else this.#writeChunks(bytes, this.#offset, ended);
  }

  #writeChunks(bytes: Uint8Array, position: number, done: IoDone): void {
    const isLast = bytes.length <= WRITE_CHUNK_BYTES;
    const chunk = isLast ? bytes : bytes.subarray(0, WRITE_CHUNK_BYTES - (position % PAGE_BYTES));
    this.#file.writeDurableAsync(chunk, position, (error) => {
      this.#progress?.step();
      if (isLast || error !== undefined) done(error);
      else this.#writeChunks(bytes.subarray(chunk.length), position + chunk.length, done);
    });
  }

  #filled(to: number, error: Error | undefined): void {
    this.#progress?.step();
    this.#fillFrom = undefined;
    this.#zeroedTo = to;
    if (error !== undefined) {
      this.#fillFailed = true;
      // A full disk is not fatal while the part that is already filled has space left. Any other error may mean that
      // the kernel dropped data of this file.
      if (!isNoSpace(error)) this.#fillError = error;
    }
    const next = this.#afterFill;
    this.#afterFill = undefined;
    if (next !== undefined) next();
    else this.fillAhead();
  }
}
