/**
 * CRC-32C for very large inputs, more than twice as fast as the table method. The CRC polynomial divides x^209 + x^144
 * + x^54 + x^39 + x^14 + 1, and therefore also that polynomial with x^64 substituted for x. Dividing by the latter
 * takes five XORs per eight bytes, and leaves a remainder of 209 words with the same checksum as the input.
 *
 * The words are bigints, which are very slow until V8 has optimized the loop. So do not use this on a latency-sensitive
 * thread.
 */
import { EMPTY } from './bytes.ts';
import { crc32c } from './crc32c.ts';

const REMAINDER_BYTES = 1672;
const WORD_BYTES = 8;
/** Small enough for the L1 cache. */
const QUOTIENT_BYTES = 16 * 1024;
/** Each quotient byte is the input byte XOR the quotient bytes at these distances before it. */
const DISTANCES = [520, 1240, 1360, 1560, 1672] as const;
/** A CRC starts with all bits set. These four bytes take a zeroed register to that state. */
const START = [0x54, 0x64, 0x1f, 0x64];

export class FoldedCrc32c {
  /** The end of the quotient so far, up to #at. That is never below REMAINDER_BYTES. */
  readonly #quotient = new Uint8Array(QUOTIENT_BYTES);
  readonly #words = new DataView(this.#quotient.buffer);
  #at = REMAINDER_BYTES;
  /** A view of the previous input's buffer. Most inputs lie in the same buffer as the one before. */
  #viewed = EMPTY;
  #view = new DataView(EMPTY.buffer);

  constructor() {
    this.#quotient.set(START, REMAINDER_BYTES - START.length);
  }

  /** The checksum of all bytes so far. */
  get value(): number {
    // The last bytes were divided like all others. Undoing that among themselves gives the remainder.
    const last = this.#quotient.subarray(this.#at - REMAINDER_BYTES, this.#at);
    const remainder = last.map((byte, at) =>
      DISTANCES.reduce((sum, distance) => sum ^ (last[at - distance] ?? 0), byte),
    );
    return crc32c(~0, remainder);
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    if (bytes !== this.#viewed) {
      this.#viewed = bytes;
      this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    for (let from = start; from < end;) {
      if (this.#at === QUOTIENT_BYTES) {
        this.#quotient.copyWithin(0, QUOTIENT_BYTES - REMAINDER_BYTES);
        this.#at = REMAINDER_BYTES;
      }
      const count = Math.min(end - from, QUOTIENT_BYTES - this.#at);
      if (count < WORD_BYTES) divideBytes(this.#quotient, this.#at, bytes.subarray(from, from + count));
      else divideWords(this.#words, this.#at, this.#view, from, count);
      this.#at += count;
      from += count;
    }
  }
}

/** At least one word. The distances are written out, because V8 would look each one up anew. */
function divideWords(quotient: DataView, at: number, input: DataView, from: number, count: number): void {
  const last = count - WORD_BYTES;
  for (let next = 0; next < count; next += WORD_BYTES) {
    // The last word overlaps the one before, whose bytes come out the same again.
    const i = next < last ? next : last;
    const to = at + i;
    const word =
      input.getBigInt64(from + i, true) ^
      quotient.getBigInt64(to - 520, true) ^
      quotient.getBigInt64(to - 1240, true) ^
      quotient.getBigInt64(to - 1360, true) ^
      quotient.getBigInt64(to - 1560, true) ^
      quotient.getBigInt64(to - 1672, true);
    quotient.setBigInt64(to, BigInt.asIntN(64, word), true);
  }
}

function divideBytes(quotient: Uint8Array, at: number, input: Uint8Array): void {
  for (const [i, byte] of input.entries()) {
    quotient[at + i] = DISTANCES.reduce((sum, distance) => sum ^ (quotient[at + i - distance] as number), byte);
  }
}
