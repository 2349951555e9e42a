/** Holds KeyValues in memory to sort them by value. Each is compared many times, so its value is located only once. */
import { EMPTY } from '../base/bytes.ts';
import type { ValueVisitor } from './backend.ts';
import { KeyValueHead } from './key-value.ts';

/** Blocks begin small, because most sorted ranges are short. */
const BLOCK_BYTES_MIN = 1024;
const BLOCK_BYTES_MAX = 64 * 1024;
/** Values are compared this many bytes at a time. */
const WORD_BYTES = 8;

interface Location {
  /** The encoded KeyValue is in `block`, from `start` to `end`. A view for each would keep the garbage collector busy. */
  readonly block: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** This is the same memory as `block`. */
  readonly words: BigInt64Array;
  /** The value begins here in `block`, at a multiple of WORD_BYTES. */
  readonly valueStart: number;
  readonly valueLength: number;
}

/** Copies the KeyValues that it visits into blocks, and numbers them from 0. */
export class ValueOrder implements ValueVisitor {
  readonly #locations: Location[] = [];
  readonly #head = new KeyValueHead();
  readonly #blocks: ArrayBuffer[] = [];
  #blockBytes = BLOCK_BYTES_MIN;
  #block = EMPTY;
  #words = new BigInt64Array(0);
  #used = 0;
  #bytes = 0;

  /** What the blocks take in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    this.#locations.push(this.#copy(bytes, start, end));
  }

  visit(number: number, visitor: ValueVisitor): void {
    const { block, start, end } = this.#locations[number] as Location;
    visitor.take(block, start, end);
  }

  /**
   * Frees the blocks now, because leaving them to V8 would trigger a full collection. Invalidates all bytes that were
   * visited.
   */
  free(): void {
    for (const block of this.#blocks.splice(0)) block.transfer(0);
  }

  /** As compareBytes of the two values. */
  compare(first: number, second: number): number {
    return compareValues(this.#locations[first] as Location, this.#locations[second] as Location);
  }

  #copy(bytes: Uint8Array, from: number, to: number): Location {
    const head = this.#head;
    head.read(bytes, from, to);
    this.#reserve(to - from + WORD_BYTES);
    const bytesBeforeValue = head.valueStart - from;
    const valueStart = wordsFor(this.#used + bytesBeforeValue) * WORD_BYTES;
    const valueLength = head.valueEnd - head.valueStart;
    const start = valueStart - bytesBeforeValue;
    this.#block.set(bytes.subarray(from, to), start);
    this.#used = start + to - from;
    return { block: this.#block, start, end: this.#used, words: this.#words, valueStart, valueLength };
  }

  #reserve(bytes: number): void {
    if (this.#used + bytes <= this.#block.length) return;
    this.#blockBytes = Math.min(2 * this.#blockBytes, BLOCK_BYTES_MAX);
    // A large KeyValue gets a block of its own size, because the rest of a normal block might be too small for the
    // next.
    this.#words = new BigInt64Array(wordsFor(4 * bytes > this.#blockBytes ? bytes : this.#blockBytes));
    this.#block = new Uint8Array(this.#words.buffer);
    this.#blocks.push(this.#words.buffer);
    this.#bytes += this.#block.length;
    this.#used = 0;
  }
}

function wordsFor(bytes: number): number {
  return Math.ceil(bytes / WORD_BYTES);
}

function compareValues(a: Location, b: Location): number {
  const length = Math.min(a.valueLength, b.valueLength);
  const aWords = a.words;
  const bWords = b.words;
  const aFirst = (a.valueStart / WORD_BYTES) | 0;
  const bFirst = (b.valueStart / WORD_BYTES) | 0;
  const wordCount = (length / WORD_BYTES) | 0;
  let equal = 0;
  while (equal < wordCount && aWords[aFirst + equal] === bWords[bFirst + equal]) equal++;
  for (let i = equal * WORD_BYTES; i < length; i++) {
    const difference = (a.block[a.valueStart + i] as number) - (b.block[b.valueStart + i] as number);
    if (difference !== 0) return difference;
  }
  return a.valueLength - b.valueLength;
}
