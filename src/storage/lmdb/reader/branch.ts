/** A branch page that is kept to be searched again and again. */
import { childPage, compareNode, keyLength, keyStart, nodeAt, nodeCount } from '../tree-pages.ts';

const WORD_BYTES = 4;
/** A branch gets its words when it is searched so often. Making them takes as long as many searches without. */
const SEARCHES_WITHOUT_WORDS = 4;

export class Branch {
  readonly #bytes: Uint8Array;
  readonly count: number;
  /** All keys begin alike for so many bytes. The first node has none: it stands for all that are lower. */
  readonly #common: number;
  /** Of each key, what follows the common part: the keys themselves are mostly not looked at. */
  #words: Uint32Array | undefined;
  #searches = 0;

  /** `bytes` is the page; it does not change. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.count = nodeCount(bytes, 0);
    this.#common = this.count < 2 ? 0 : commonBytes(bytes, nodeAt(bytes, 0, 1), nodeAt(bytes, 0, this.count - 1));
  }

  child(index: number): number {
    return childPage(this.#bytes, nodeAt(this.#bytes, 0, index));
  }

  /** The node below which `key` would be. */
  find(key: Uint8Array): number {
    if (this.count < 2) return 0;
    const order = this.#compareCommon(key);
    if (order !== 0) return order < 0 ? 0 : this.count - 1;
    const word = wordAt(key, this.#common, key.length);
    const words = this.#searches++ < SEARCHES_WITHOUT_WORDS ? undefined : (this.#words ??= this.#makeWords());
    let low = 1;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = words === undefined ? word : (words[middle] as number);
      if (found < word || (found === word && this.compare(middle, key) <= 0)) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** As compareBytes(key of the node, key); not of the first node. */
  compare(index: number, key: Uint8Array): number {
    return compareNode(this.#bytes, nodeAt(this.#bytes, 0, index), key);
  }

  #makeWords(): Uint32Array {
    const bytes = this.#bytes;
    const words = new Uint32Array(this.count);
    for (let i = 1; i < this.count; i++) {
      const node = nodeAt(bytes, 0, i);
      words[i] = wordAt(bytes, keyStart(node) + this.#common, keyStart(node) + keyLength(bytes, node));
    }
    return words;
  }

  /** Whether `key` sorts before all keys, among them or behind them, as far as their common part tells. */
  #compareCommon(key: Uint8Array): number {
    const at = keyStart(nodeAt(this.#bytes, 0, 1));
    for (let i = 0; i < this.#common; i++) {
      if (i === key.length) return -1;
      const difference = (key[i] as number) - (this.#bytes[at + i] as number);
      if (difference !== 0) return difference;
    }
    return 0;
  }
}

function commonBytes(bytes: Uint8Array, a: number, b: number): number {
  const [startA, startB] = [keyStart(a), keyStart(b)];
  const length = Math.min(keyLength(bytes, a), keyLength(bytes, b));
  let common = 0;
  while (common < length && bytes[startA + common] === bytes[startB + common]) common++;
  return common;
}

/** The next four bytes as a number, in the order of bytes; those from `end` on count as 0. */
function wordAt(bytes: Uint8Array, at: number, end: number): number {
  let word = 0;
  for (let i = at; i < at + WORD_BYTES; i++) word = (word << 8) | (i < end ? (bytes[i] as number) : 0);
  return word >>> 0;
}
