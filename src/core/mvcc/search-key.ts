/** Lets a search compare keys four bytes at a time. */

export const HEAD_BYTES = 4;
const SIGN = 1 << 31;
/** Copying a key up to this size is faster than making a view of it. */
const COPIED_BYTES_MAX = 1024;

/**
 * The first four bytes of [start, end), padded with zeros, as a signed integer. Strings with different heads sort as
 * their heads do. Strings with equal heads may still differ, even in these bytes.
 */
export function headOf(words: DataView, start: number, end: number): number {
  if (start + HEAD_BYTES <= end) return words.getInt32(start) ^ SIGN;
  let head = SIGN;
  for (let at = start, shift = 24; at < end; at++, shift -= 8) head ^= words.getUint8(at) << shift;
  return head;
}

/** The key that is being searched for. One instance serves all searches, because they never nest. */
export class SearchKey {
  readonly #copy = new Uint8Array(COPIED_BYTES_MAX);
  readonly #copyWords = new DataView(this.#copy.buffer);
  /** The key is in the first `length` bytes. */
  words: DataView = this.#copyWords;
  length = 0;

  load(key: Uint8Array): this {
    this.length = key.length;
    if (key.length > COPIED_BYTES_MAX) {
      this.words = new DataView(key.buffer, key.byteOffset, key.length);
    } else {
      this.#copy.set(key);
      this.words = this.#copyWords;
    }
    return this;
  }

  head(from: number): number {
    return headOf(this.words, from, this.length);
  }
}
