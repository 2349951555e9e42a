/** Collects consecutive frames for a single socket write. The data of large entries is not copied. */
import { concatBytes, putUint64BE } from '#core/base/bytes.ts';
import { Slab } from '#core/base/slab.ts';
import type { Message } from '#core/gen/raftpb.ts';

const CAPACITY_BYTES_MIN = 256;
/** Below this size, one copy is cheaper than another segment. */
const SHARED_BYTES_MIN = 4096;
const BUFFERS = new Slab(64 * 1024, 4 * 1024);

/** How many bytes of the messages a FrameBuffer needs no capacity for. */
export function sharedBytes(messages: readonly Message[]): number {
  let bytes = 0;
  for (const { entries } of messages) {
    for (const { data } of entries) if (data.length >= SHARED_BYTES_MIN) bytes += data.length;
  }
  return bytes;
}

export class FrameBuffer {
  /** What precedes #bytes. */
  readonly #segments: Uint8Array[] = [];
  #bytes: Uint8Array;
  #length = 0;

  /** `capacity` is a size hint, not a limit. */
  constructor(capacity: number) {
    this.#bytes = BUFFERS.take(Math.max(capacity, CAPACITY_BYTES_MIN));
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
  }

  /** Eight bytes, big endian. */
  uint64(value: number): void {
    this.#reserve(8);
    putUint64BE(this.#bytes, this.#length, value);
    this.#length += 8;
  }

  copy(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** As copy, for bytes that never change. */
  share(bytes: Uint8Array): void {
    if (bytes.length < SHARED_BYTES_MIN) return this.copy(bytes);
    this.#segments.push(this.#bytes.subarray(0, this.#length), bytes);
    this.#bytes = this.#bytes.subarray(this.#length);
    this.#length = 0;
  }

  /** Returns the contents without copying. The buffer must not be used afterwards. */
  segments(): Uint8Array[] {
    if (this.#length > 0) this.#segments.push(this.#bytes.subarray(0, this.#length));
    return this.#segments;
  }

  /** As segments, in one array. */
  finish(): Uint8Array {
    return concatBytes(...this.segments());
  }

  #reserve(count: number): void {
    const needed = this.#length + count;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}
