/** Decodes raw DEFLATE (RFC 1951) of a known size. The core cannot use Node's zlib. */
import { WireError } from './wire.ts';

const CODE_BITS_MAX = 15;
const END_OF_BLOCK = 256;
/** Each block may bring new codes, so tiny blocks are costly. Encoders put kilobytes into one. */
const BYTES_PER_BLOCK_MIN = 1024;
const SPARE_BLOCKS = 16;
const LENGTH_CODES = 29;
const DISTANCE_CODES = 30;
const MATCH_BYTES_MAX = 258;
/** The order in which a dynamic block lists the lengths of its code-length code. */
const LENGTH_ORDER = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

/** A canonical Huffman code: the symbols of each code length, in ascending order. */
type Code = readonly (readonly number[])[];

/** Throws WireError unless `input` inflates to exactly `sizeBytes`. That size bounds the memory and the time. */
export function inflate(input: Uint8Array, sizeBytes: number): Uint8Array {
  return new Inflater(input, sizeBytes).run();
}

class Inflater {
  readonly #input: Uint8Array;
  readonly #output: Uint8Array;
  #readBits = 0;
  #writtenBytes = 0;
  #fixedCodes: [Code, Code] | undefined;

  constructor(input: Uint8Array, sizeBytes: number) {
    this.#input = input;
    this.#output = new Uint8Array(sizeBytes);
  }

  run(): Uint8Array {
    let blocksLeft = SPARE_BLOCKS + this.#output.length / BYTES_PER_BLOCK_MIN;
    for (let isLast = false; !isLast;) {
      if (--blocksLeft < 0) fail('too many blocks');
      isLast = this.#bit() === 1;
      const type = this.#bits(2);
      if (type === 0) this.#storedBlock();
      else if (type === 1) this.#codedBlock(...(this.#fixedCodes ??= fixedCodes()));
      else if (type === 2) this.#codedBlock(...this.#dynamicCodes());
      else fail('an unknown block type');
    }
    return this.#writtenBytes === this.#output.length ? this.#output : fail('fewer bytes than declared');
  }

  #storedBlock(): void {
    this.#bits(-this.#readBits & 7);
    const length = this.#bits(16);
    if ((length ^ this.#bits(16)) !== 0xffff) fail('an invalid block length');
    for (let left = length; left > 0; left--) this.#write(this.#bits(8));
  }

  #codedBlock(literals: Code, distances: Code): void {
    for (let symbol = this.#symbol(literals); symbol !== END_OF_BLOCK; symbol = this.#symbol(literals)) {
      if (symbol < END_OF_BLOCK) this.#write(symbol);
      else this.#copyMatch(symbol - END_OF_BLOCK - 1, distances);
    }
  }

  #copyMatch(lengthCode: number, distances: Code): void {
    const length = lengthCode === LENGTH_CODES - 1 ? MATCH_BYTES_MAX : 3 + this.#ranged(lengthCode, 4);
    const distanceCode = this.#symbol(distances);
    const distance = 1 + this.#ranged(distanceCode, 2);
    if (lengthCode >= LENGTH_CODES || distanceCode >= DISTANCE_CODES || distance > this.#writtenBytes)
      fail('an invalid match');
    for (let left = length; left > 0; left--) this.#write(this.#output[this.#writtenBytes - distance] as number);
  }

  /** Length and distance codes come in groups. From the third group on, each takes one more extra bit. */
  #ranged(code: number, groupSize: number): number {
    const extraBits = Math.floor(code / groupSize) - 1;
    return extraBits <= 0 ? code : ((groupSize + (code % groupSize)) << extraBits) + this.#bits(extraBits);
  }

  #dynamicCodes(): [Code, Code] {
    const literals = 257 + this.#bits(5);
    const count = literals + 1 + this.#bits(5);
    const ownLengths = new Uint8Array(LENGTH_ORDER.length);
    for (const symbol of LENGTH_ORDER.slice(0, 4 + this.#bits(4))) ownLengths[symbol] = this.#bits(3);
    const code = codeOf(ownLengths);
    const lengths = new Uint8Array(count);
    for (let at = 0; at < count;) {
      const symbol = this.#symbol(code);
      if (symbol < 16) lengths[at++] = symbol;
      else if (symbol === 16) lengths.fill(lengths[at - 1] ?? fail('nothing to repeat'), at, (at += 3 + this.#bits(2)));
      else at += symbol === 17 ? 3 + this.#bits(3) : 11 + this.#bits(7);
      if (at > count) fail('too many code lengths');
    }
    return [codeOf(lengths.subarray(0, literals)), codeOf(lengths.subarray(literals))];
  }

  #symbol(code: Code): number {
    // The position of the bits so far among the codes of their length.
    let position = 0;
    for (const symbols of code) {
      position = 2 * position + this.#bit();
      if (position < symbols.length) return symbols[position] as number;
      position -= symbols.length;
    }
    return fail('an unassigned code');
  }

  #bits(count: number): number {
    let value = 0;
    for (let at = 0; at < count; at++) value |= this.#bit() << at;
    return value;
  }

  #bit(): number {
    const byte = this.#input[this.#readBits >>> 3] ?? fail('no end');
    return (byte >>> (this.#readBits++ & 7)) & 1;
  }

  #write(byte: number): void {
    if (this.#writtenBytes === this.#output.length) fail('more bytes than declared');
    this.#output[this.#writtenBytes++] = byte;
  }
}

/** `lengths` has each symbol's code length, or 0 if the symbol is unused. */
function codeOf(lengths: Uint8Array): Code {
  const code = Array.from({ length: CODE_BITS_MAX }, (): number[] => []);
  lengths.forEach((length, symbol) => {
    if (length > 0) code[length - 1]?.push(symbol);
  });
  return code;
}

function fixedCodes(): [Code, Code] {
  return [codeOf(new Uint8Array(288).fill(8).fill(9, 144, 256).fill(7, 256, 280)), codeOf(new Uint8Array(32).fill(5))];
}

function fail(problem: string): never {
  throw new WireError(`the DEFLATE stream has ${problem}`);
}
