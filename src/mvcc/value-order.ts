/** Holds KeyValues in memory to sort them by value. Each is compared many times, so its value is located only once. */
import { EMPTY } from '../base/bytes.ts';
import type { ValueVisitor } from './backend.ts';
import { KeyValueHead } from './key-value.ts';

/** Blocks begin small, because most sorted ranges are short. */
const BLOCK_BYTES_MIN = 1024;
const BLOCK_BYTES_MAX = 64 * 1024;
/** This many bytes fit into one of V8's small integers. */
const LEAD_BYTES = 3;
/** Values are compared this many bytes at a time. */
const WORD_BYTES = 8;
/** The map of leads stops growing at this size, because a Map grows in one step that nothing can interrupt. */
const LEADS_MAX = 4096;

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

/**
 * Copies the KeyValues that it visits into blocks, and numbers them from 0. The data that most comparisons need is in
 * arrays of numbers, which stay in the CPU cache better than objects.
 */
export class ValueOrder implements ValueVisitor {
  readonly #locations: Location[] = [];
  /** The lead of a value is its first bytes as a number. */
  readonly #leads: number[] = [];
  /** Union-find parent links: the number of another KeyValue known to have the same value, or else its own number. */
  readonly #same: number[] = [];
  readonly #firstByLead = new Map<number, number>();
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
    const location = this.#copy(bytes, start, end);
    const lead = leadOf(location);
    const number = this.#locations.length;
    this.#locations.push(location);
    this.#leads.push(lead);
    this.#same.push(number);
    // Equal values have to be read to their ends once. That is quickest now, while this one is in the processor's cache.
    const alike = this.#firstByLead.get(lead);
    if (alike !== undefined) this.compare(alike, number);
    else if (this.#firstByLead.size < LEADS_MAX) this.#firstByLead.set(lead, number);
  }

  lend(number: number, visitor: ValueVisitor): void {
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

  /** As compareBytes of the two values. Equal values take longest to compare, so it remembers which are. */
  compare(first: number, second: number): number {
    const byLead = (this.#leads[first] as number) - (this.#leads[second] as number);
    if (byLead !== 0) return byLead;
    const a = this.#representative(first);
    const b = this.#representative(second);
    if (a === b) return 0;
    const difference = compareValues(this.#locations[a] as Location, this.#locations[b] as Location);
    if (difference === 0) this.#same[b] = a;
    return difference;
  }

  /** The representative of all KeyValues known to have this value (union-find with path halving). */
  #representative(number: number): number {
    const same = this.#same;
    let at = number;
    while (same[at] !== at) {
      same[at] = same[same[at] as number] as number;
      at = same[at] as number;
    }
    return at;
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

function leadOf({ block, valueStart, valueLength }: Location): number {
  let lead = 0;
  for (let i = 0; i < LEAD_BYTES; i++) lead = (lead << 8) | (i < valueLength ? (block[valueStart + i] as number) : 0);
  return lead;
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
