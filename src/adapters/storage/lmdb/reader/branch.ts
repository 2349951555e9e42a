/** A cached branch page, optimized for repeated searches. */
import { childPage, compareNode, keyLength, keyStart, nodeAt, nodeCount } from '../tree-pages.ts';

const WORD_BYTES = 4;
/** #words is built after this many searches, because building it costs as much as many plain searches. */
const SEARCHES_WITHOUT_WORDS = 4;

export class Branch {
  readonly #bytes: Uint8Array;
  readonly count: number;
  /** Length of the prefix that all keys share. The first node has no key: it covers all lower keys. */
  readonly #common: number;
  /** The four bytes of each key that follow the shared prefix. Most comparisons need only these. */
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

  /** Returns the index of the child whose subtree would contain `key`. */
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

  /** Compares `key` with the shared prefix: negative if it sorts before all keys, positive if after, otherwise 0. */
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
