import { assert } from '#core/base/assert.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { File, IoDone } from '#core/ports/file-system.ts';
import type { WriteProgress } from '#server/disk/write-progress.ts';
import { isNoSpace } from '../disk-full.ts';
import type { WalOptions } from './wal-options.ts';

/** How far ahead of the log's end the file is filled with zeros, and in what steps. */
const ZERO_AHEAD_BYTES = 2 << 20;
const ZERO_STEP_BYTES = 256 << 10;
/** Up to this mean size of a write, the fill runs at any rate: the journal would cost as many bytes as the zeros. */
const SMALL_WRITE_BYTES = 8 << 10;
/** Up to this rate of the log, the zeros take little of a disk's throughput. */
const FILL_BYTES_PER_MS_MAX = 4 << 10;
/** A longer gap between writes counts as this one. That keeps the mean write within half a step, so the fill stays ahead. */
const GAP_MS_MAX = ZERO_STEP_BYTES / 2 / FILL_BYTES_PER_MS_MAX;
/** The means cover about this many writes. */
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
 * The fill doubles the bytes written, so it pauses while large writes arrive at a high rate. Their size alone must not
 * decide: a pause slows each sync, which makes the groups larger. Recovery does not depend on the fill, because a hole
 * reads as zeros too.
 */
export class SegmentFile {
  /** The file is filled up to this length. */
  limitBytes: number;
  readonly #file: File;
  readonly #clock: Clock;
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
  /** At most ZERO_STEP_BYTES, so that the fill resumes soon after huge writes. */
  #meanWriteBytes = 0;
  /** The mean time from the end of one write to the end of the next. */
  #meanGapMs = 0;
  #lastWriteMs: number;

  constructor(
    file: File,
    offset: number,
    limitBytes: number,
    options: Pick<WalOptions, 'clock' | 'fillAhead' | 'progress'>,
  ) {
    this.#file = file;
    this.#clock = options.clock;
    this.#lastWriteMs = options.clock.monotonicMs();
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
    if (this.#meanWriteBytes > Math.max(SMALL_WRITE_BYTES, this.#meanGapMs * FILL_BYTES_PER_MS_MAX)) return;
    const from = Math.max(this.#zeroedTo, Math.ceil(this.#offset / PAGE_BYTES) * PAGE_BYTES);
    const to = Math.min(from + ZERO_STEP_BYTES, this.limitBytes);
    if (from >= to || to > this.#offset + ZERO_AHEAD_BYTES) return;
    assert(from >= this.#offset, 'zero fill over WAL records', { from, offset: this.#offset });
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
    const end = this.#offset + bytes.length;
    assert(end <= (this.#fillFrom ?? end), 'WAL write overlaps a zero fill', { end, fillFrom: this.#fillFrom });
    const ended: IoDone = (error) => {
      this.#writing = false;
      if (error === undefined) {
        this.#offset += bytes.length;
        this.#recordWrite(bytes.length);
        this.fillAhead();
      }
      done(error);
    };
    if (this.#fillError !== undefined) ended(this.#fillError);
    else this.#writeChunks(bytes, this.#offset, ended);
  }

  #recordWrite(bytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    const writes = Math.min(++this.#writes, MEAN_WRITES);
    this.#meanWriteBytes = Math.min(this.#meanWriteBytes + (bytes - this.#meanWriteBytes) / writes, ZERO_STEP_BYTES);
    this.#meanGapMs += (Math.min(nowMs - this.#lastWriteMs, GAP_MS_MAX) - this.#meanGapMs) / writes;
    this.#lastWriteMs = nowMs;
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
