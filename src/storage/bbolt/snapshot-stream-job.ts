/**
 * Makes a database of etcd's from its first byte to its last, without a file. The first pages tell where the tree ends, so it goes over
 * the state twice: first it only finds out how many pages the rows take.
 */
import { assert, must } from '../../base/assert.ts';
import { EMPTY } from '../../base/bytes.ts';
import type { Snapshot } from '../../mvcc/snapshot.ts';
import type { Job } from '../../ports/job.ts';
import type { SnapshotOrder } from '../../server/state/readers.ts';
import { DatabaseWriter, HEAD_BYTES } from './database-writer.ts';
import { type MetaRows, SnapshotJob } from './snapshot-job.ts';

/** Its result is the size of the database in bytes. */
export class SnapshotStreamJob implements Job<number> {
  readonly #snapshot: Snapshot;
  readonly #meta: MetaRows;
  readonly #pieceBytes: number;
  readonly #portionBytes: number;
  readonly #head = new Uint8Array(HEAD_BYTES);
  #pass: SnapshotJob;
  /** It is known when the first pass is over. */
  sizeBytes: number | undefined;
  #complete: Uint8Array[] = [];
  /** The piece that is being filled ends at #pieceEnd of the database, of which #madeBytes are made. */
  #piece = EMPTY;
  #pieceEnd = 0;
  #madeBytes = 0;

  /** Takes the pin over: close() releases it. A step ends early when `portionBytes` wait to be taken, since a few rows may be large. */
  constructor(snapshot: Snapshot, { meta, pieceBytes }: SnapshotOrder, portionBytes: number) {
    this.#portionBytes = portionBytes;
    this.#snapshot = snapshot;
    this.#meta = meta;
    this.#pieceBytes = pieceBytes;
    const write = (bytes: Uint8Array, position: number): void => {
      if (position < HEAD_BYTES) this.#head.set(bytes, position);
    };
    this.#pass = new SnapshotJob(snapshot, new DatabaseWriter({ write }, { isLayoutOnly: true }), meta);
  }

  /** Whether take() should be called before the next step. */
  get hasChunk(): boolean {
    return this.#complete.length * this.#pieceBytes >= this.#portionBytes;
  }

  step(units: number): boolean {
    if (this.sizeBytes === undefined) {
      if (this.#pass.step(units)) this.#beginPieces();
      return false;
    }
    for (let left = units; left > 0 && !this.hasChunk; left--) {
      if (!this.#pass.step(1)) continue;
      assert(this.#madeBytes === this.sizeBytes, 'a snapshot is shorter than its layout', { made: this.#madeBytes });
      return true;
    }
    return false;
  }

  /** The pieces that are complete. Each is the caller's, with its whole buffer. */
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

  #beginPieces(): void {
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
      if (this.#madeBytes === this.#pieceEnd) {
        this.#piece = new Uint8Array(Math.min(this.#pieceBytes, sizeBytes - this.#madeBytes));
        this.#pieceEnd += this.#piece.length;
      }
      const room = this.#pieceEnd - this.#madeBytes;
      const count = Math.min(room, bytes.length - from);
      this.#piece.set(bytes.subarray(from, from + count), this.#piece.length - room);
      from += count;
      this.#madeBytes += count;
      if (count === room) this.#complete.push(this.#piece);
    }
  }
}
