/** A minimal reader for DER (X.690 §10), the encoding of certificates and revocation lists. */

/** Malformed DER. */
export class DerError extends Error {
  override readonly name = 'DerError';
}

export const Tag = {
  BOOLEAN: 0x01,
  INTEGER: 0x02,
  BIT_STRING: 0x03,
  OCTET_STRING: 0x04,
  NULL: 0x05,
  OBJECT_IDENTIFIER: 0x06,
  SEQUENCE: 0x30,
  UTC_TIME: 0x17,
  GENERALIZED_TIME: 0x18,
  /** The extensions of a revocation list. */
  LIST_EXTENSIONS: 0xa0,
  CERTIFICATE_EXTENSIONS: 0xa3,
} as const;

/** Reads the elements of one DER value, one after the other. */
export class DerReader {
  readonly #bytes: Uint8Array;
  #at: number;
  readonly #end: number;

  constructor(bytes: Uint8Array, start: number, end: number) {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  /** The tag of the next element; undefined at the end. */
  get tag(): number | undefined {
    return this.#at < this.#end ? this.#bytes[this.#at] : undefined;
  }

  /** Returns a reader for the content of the next element. */
  enter(tag: number): DerReader {
    const [start, end] = this.#next(tag);
    return new DerReader(this.#bytes, start, end);
  }

  /** Returns the content of the next element, which must not be empty. */
  take(tag: number): Uint8Array {
    const [start, end] = this.#next(tag);
    if (start === end) throw new DerError('an empty number');
    return this.#bytes.subarray(start, end);
  }

  /** Returns the content of the next element, which may be empty. */
  content(tag: number): Buffer {
    const [start, end] = this.#next(tag);
    return Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset + start, end - start);
  }

  /** As `content`, in hex. OIDs and names are compared in this form. */
  hex(tag: number): string {
    return this.content(tag).toString('hex');
  }

  /** Reads an optional non-negative integer. */
  count(tag: number): number | undefined {
    if (this.tag !== tag) return undefined;
    const bytes = this.take(tag);
    if ((bytes[0] ?? 0) >= 0x80) throw new DerError('a negative number');
    return bytes.reduce((sum, byte) => sum * 256 + byte, 0);
  }

  /** Reads a boolean that is false by default. */
  flag(): boolean {
    if (this.tag !== Tag.BOOLEAN) return false;
    const value = this.hex(Tag.BOOLEAN);
    if (value !== '00' && value !== 'ff') throw new DerError('an invalid boolean');
    return value === 'ff';
  }

  /** Reads a list with this tag. `read` must consume one element. */
  list<T>(tag: number, read: (items: DerReader, itemTag: number) => T): T[] {
    const items = this.enter(tag);
    const found: T[] = [];
    while (items.tag !== undefined) found.push(read(items, items.tag));
    return found;
  }

  skip(tag: number): void {
    this.#next(tag);
  }

  /** Throws if unread bytes remain. */
  end(): void {
    if (this.#at !== this.#end) throw new DerError(`something unknown at byte ${this.#at}`);
  }

  #next(tag: number): [start: number, end: number] {
    if (this.tag !== tag) {
      throw new DerError(`at byte ${this.#at}, ${this.tag ?? 'the end'} instead of tag ${tag}`);
    }
    this.#at++;
    const length = this.#length();
    const start = this.#at;
    if (length > this.#end - start) throw new DerError(`it is cut off: ${length} bytes from ${start} on`);
    this.#at = start + length;
    return [start, this.#at];
  }

  #length(): number {
    const first = this.#byte();
    if (first < 0x80) return first;
    const count = first & 0x7f;
    if (count === 0 || count > 4) throw new DerError(`a length of ${count} bytes`);
    let length = 0;
    for (let i = 0; i < count; i++) length = length * 256 + this.#byte();
    return length;
  }

  #byte(): number {
    if (this.#at >= this.#end) throw new DerError('it is cut off');
    return this.#bytes[this.#at++] ?? 0;
  }
}
