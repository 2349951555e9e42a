/** Builds a protobuf message in segments of bounded size, so that it is never copied as a whole. */
import { FIELD_PREFIX_BYTES_MAX, putFieldPrefix } from './wire.ts';

/** The first segment is small, because most responses are. */
const FIRST_SEGMENT_BYTES = 4096;
const SEGMENT_BYTES = 64 * 1024;
/** Space behind a longer field, so that a key between two such values does not take a whole segment. */
const TAIL_BYTES = 1024;
/** A nested message up to this size is copied. A larger one's segments are referenced instead. */
const COPIED_BYTES_MAX = 4096;

export class SegmentWriter {
  readonly #segments: Uint8Array[] = [];
  #segment = new Uint8Array(FIRST_SEGMENT_BYTES);
  #used = 0;
  #endedBytes = 0;

  /** What the message takes in memory so far. */
  get heldBytes(): number {
    return this.#endedBytes + this.#segment.length;
  }

  /** A field with these bytes, which are copied. `tag` is of one byte. */
  field(tag: number, bytes: Uint8Array, start = 0, end = bytes.length): void {
    this.#reserve(FIELD_PREFIX_BYTES_MAX + end - start);
    this.#used = putFieldPrefix(this.#segment, this.#used, tag, end - start);
    this.#segment.set(end - start === bytes.length ? bytes : bytes.subarray(start, end), this.#used);
    this.#used += end - start;
  }

  /** Writes the tag and length of a field. The caller then writes its `length` bytes with raw() and field(). */
  begin(tag: number, length: number): void {
    this.#reserve(FIELD_PREFIX_BYTES_MAX);
    this.#used = putFieldPrefix(this.#segment, this.#used, tag, length);
  }

  /** Appends a few bytes that are already encoded. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#segment.set(bytes, this.#used);
    this.#used += bytes.length;
  }

  /** Appends a nested message that is given as segments. They must not change afterwards. */
  message(tag: number, segments: readonly Uint8Array[]): void {
    const length = segments.reduce((sum, segment) => sum + segment.length, 0);
    this.#reserve(FIELD_PREFIX_BYTES_MAX + (length <= COPIED_BYTES_MAX ? length : 0));
    this.#used = putFieldPrefix(this.#segment, this.#used, tag, length);
    if (length <= COPIED_BYTES_MAX) {
      for (const segment of segments) {
        this.#segment.set(segment, this.#used);
        this.#used += segment.length;
      }
      return;
    }
    const rest = this.#segment.subarray(this.#used);
    this.#endSegment();
    this.#segment = rest;
    for (const segment of segments) this.#segments.push(segment);
    this.#endedBytes += length - rest.length;
  }

  /** Returns the segments of the message, in order. */
  finish(): Uint8Array[] {
    this.#endSegment();
    return this.#segments;
  }

  #reserve(bytes: number): void {
    if (this.#used + bytes <= this.#segment.length) return;
    this.#endSegment();
    this.#segment = new Uint8Array(Math.max(SEGMENT_BYTES, bytes + TAIL_BYTES));
  }

  #endSegment(): void {
    if (this.#used > 0) {
      this.#segments.push(this.#segment.subarray(0, this.#used));
      this.#endedBytes += this.#segment.length;
    }
    this.#used = 0;
  }
}
