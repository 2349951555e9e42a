/** Puts a protobuf message together in pieces of bounded size, so that nobody ever copies it as a whole. */
import { FIELD_PREFIX_BYTES_MAX, putFieldPrefix } from './wire.ts';

/** The first piece is small, as most answers are; the others are of this size. */
const FIRST_PIECE_BYTES = 4096;
const PIECE_BYTES = 64 * 1024;
/** A nested message up to this size is copied; a larger one keeps its pieces. */
const COPIED_BYTES_MAX = 4096;

export class SegmentWriter {
  readonly #pieces: Uint8Array[] = [];
  #piece = new Uint8Array(FIRST_PIECE_BYTES);
  #used = 0;
  #endedBytes = 0;

  /** What the message takes in memory so far. */
  get heldBytes(): number {
    return this.#endedBytes + this.#piece.length;
  }

  /** A field with these bytes, which are copied. `tag` is of one byte. */
  field(tag: number, bytes: Uint8Array, start = 0, end = bytes.length): void {
    this.#reserve(FIELD_PREFIX_BYTES_MAX + end - start);
    this.#used = putFieldPrefix(this.#piece, this.#used, tag, end - start);
    this.#piece.set(end - start === bytes.length ? bytes : bytes.subarray(start, end), this.#used);
    this.#used += end - start;
  }

  /** The head of a field of `length` bytes, which follow: by raw() and field(). */
  begin(tag: number, length: number): void {
    this.#reserve(FIELD_PREFIX_BYTES_MAX);
    this.#used = putFieldPrefix(this.#piece, this.#used, tag, length);
  }

  /** Bytes that are encoded already; a few. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#piece.set(bytes, this.#used);
    this.#used += bytes.length;
  }

  /** A field with a message that is there in pieces. They must not change afterwards. */
  message(tag: number, pieces: readonly Uint8Array[]): void {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    this.#reserve(FIELD_PREFIX_BYTES_MAX + (length <= COPIED_BYTES_MAX ? length : 0));
    this.#used = putFieldPrefix(this.#piece, this.#used, tag, length);
    if (length <= COPIED_BYTES_MAX) {
      for (const piece of pieces) {
        this.#piece.set(piece, this.#used);
        this.#used += piece.length;
      }
      return;
    }
    const rest = this.#piece.subarray(this.#used);
    this.#endPiece();
    this.#piece = rest;
    for (const piece of pieces) this.#pieces.push(piece);
    this.#endedBytes += length - rest.length;
  }

  /** All that was written, end to end. */
  finish(): Uint8Array[] {
    this.#endPiece();
    return this.#pieces;
  }

  #reserve(bytes: number): void {
    if (this.#used + bytes <= this.#piece.length) return;
    this.#endPiece();
    this.#piece = new Uint8Array(Math.max(PIECE_BYTES, bytes));
  }

  #endPiece(): void {
    if (this.#used > 0) {
      this.#pieces.push(this.#piece.subarray(0, this.#used));
      this.#endedBytes += this.#piece.length;
    }
    this.#used = 0;
  }
}
