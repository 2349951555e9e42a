/**
 * Streams a bbolt database from its first byte to its last, without a file. The meta pages come first but record where
 * the tree ends, so the job makes two passes over the state. The first only computes the page layout.
 */
import { assert, must } from '#core/base/assert.ts';
import { EMPTY } from '#core/base/bytes.ts';
import type { Snapshot } from '#core/mvcc/snapshot.ts';
import type { Job } from '#core/ports/job.ts';
import type { SnapshotOrder } from '#server/state/readers.ts';
import { uninitialized } from '../../buffers/scratch.ts';
import { DatabaseWriter, HEAD_BYTES } from './database-writer.ts';
import { type MetaRows, SnapshotJob } from './snapshot-job.ts';

/** Its result is the size of the database in bytes. */
export class SnapshotStreamJob implements Job<number> {
  readonly #snapshot: Snapshot;
  readonly #meta: MetaRows;
  readonly #segmentBytes: number;
  readonly #chunkBytes: number;
  readonly #head = new Uint8Array(HEAD_BYTES);
  #pass: SnapshotJob;
  /** Set at the end of the first pass. */
  sizeBytes: number | undefined;
  #complete: Uint8Array[] = [];
  /** The segment being filled ends at offset #segmentEnd of the database. #madeBytes have been produced so far. */
  #segment = EMPTY;
  #segmentEnd = 0;
  #madeBytes = 0;

  /**
   * Takes ownership of the pin, which close() releases. Rows may be large, so a step ends early once `chunkBytes` are
   * waiting for take().
   */
  constructor(snapshot: Snapshot, { meta, pieceBytes }: SnapshotOrder, chunkBytes: number) {
    this.#chunkBytes = chunkBytes;
    this.#snapshot = snapshot;
    this.#meta = meta;
    this.#segmentBytes = pieceBytes;
    const write = (bytes: Uint8Array, position: number): void => {
      if (position < HEAD_BYTES) this.#head.set(bytes, position);
    };
    this.#pass = new SnapshotJob(snapshot, new DatabaseWriter({ write }, { isLayoutOnly: true }), meta);
  }

  /** Whether take() should be called before the next step. */
  get hasChunk(): boolean {
    return this.#complete.length * this.#segmentBytes >= this.#chunkBytes;
  }

  step(units: number): boolean {
    if (this.sizeBytes === undefined) {
      if (this.#pass.step(units)) this.#beginSegments();
      return false;
    }
    for (let left = units; left > 0 && !this.hasChunk; left--) {
      if (!this.#pass.step(1)) continue;
      assert(this.#madeBytes === this.sizeBytes, 'a snapshot is shorter than its layout', { made: this.#madeBytes });
      return true;
    }
    return false;
  }

  /** Returns the completed segments. The caller owns each one, including its underlying buffer. */
  take(): Uint8Array[] {
    const complete = this.#complete;
    this.#complete = [];
    return complete;
  }

  result(): number {
    return this.#pass.result();
  }

  close(): void {
    this.#pass.close();
  }

  #beginSegments(): void {
    this.sizeBytes = this.#pass.result();
    this.#append(this.#head);
    const write = (bytes: Uint8Array, position: number): void => {
      if (position < HEAD_BYTES) return;
      assert(position === this.#madeBytes, 'pages of a snapshot out of order', { position, made: this.#madeBytes });
      this.#append(bytes);
    };
    this.#pass = new SnapshotJob(this.#snapshot, new DatabaseWriter({ write }), this.#meta);
  }

  #append(bytes: Uint8Array): void {
    const sizeBytes = must(this.sizeBytes, 'size of a snapshot');
    assert(this.#madeBytes + bytes.length <= sizeBytes, 'a snapshot is longer than its layout', { sizeBytes });
    for (let from = 0; from < bytes.length;) {
      if (this.#madeBytes === this.#segmentEnd) {
        this.#segment = uninitialized(Math.min(this.#segmentBytes, sizeBytes - this.#madeBytes));
        this.#segmentEnd += this.#segment.length;
      }
      const free = this.#segmentEnd - this.#madeBytes;
      const count = Math.min(free, bytes.length - from);
      this.#segment.set(bytes.subarray(from, from + count), this.#segment.length - free);
      from += count;
      this.#madeBytes += count;
      if (count === free) this.#complete.push(this.#segment);
    }
  }
}
