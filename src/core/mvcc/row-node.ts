/**
 * A node of RowMap's B-tree. Keys have long common prefixes and lie scattered over an arena, so reading one is slow. A
 * node therefore keeps the head of each key, the four bytes after the node's prefix, and reads the key only on a tie.
 * If all heads are equal, a search is still a binary search.
 *
 * Invariants:
 * - Every key in the node, and every key that a search brings to it, lies between its bounds. It thus has their common
 *   prefix, which no search needs to compare.
 * - A bound is the first key of a leaf. Rows are never removed, so bounds change only when the node splits.
 */
import { commonPrefixBytes } from '../base/bytes.ts';
import type { RowArena } from './row-arena.ts';
import type { SearchKey } from './search-key.ts';

/** A node splits in two when it has more keys than this. */
const KEYS_MAX = 32;

export class RowNode {
  /** The map that may change this node. Any other map copies it first. */
  readonly owner: object;
  /** For each key in order, its head and the address of a row that has it. One array makes fewer cache misses than two. */
  #slots: number[];
  /** Whether #slots is still the array of the node that this one is a copy of. */
  #sharesSlots = false;
  /** undefined in a leaf. Key i of an inner node is the lower bound of child i + 1. */
  readonly children: RowNode[] | undefined;
  /** The addresses of the bounds; undefined at either end of the tree. The upper bound belongs to the next node. */
  #lower: number | undefined;
  upper: number | undefined;
  #prefixBytes = 0;

  constructor(owner: object, slots: number[] = [], children?: RowNode[]) {
    this.owner = owner;
    this.#slots = slots;
    this.children = children;
  }

  get count(): number {
    return this.#slots.length >> 1;
  }

  get isOverfull(): boolean {
    return this.count > KEYS_MAX;
  }

  address(at: number): number {
    return this.#slots[2 * at + 1] as number;
  }

  /** The index of `key`, or the complement (~) of the index that it would have. */
  search(arena: RowArena, key: SearchKey): number {
    const slots = this.#slots;
    const from = this.#prefixBytes;
    const head = key.head(from);
    let low = 0;
    let high = slots.length >> 1;
    // Keys between two that share a prefix with `key` share the shorter of the two prefixes.
    let lowShared = from;
    let highShared = from;
    while (low < high) {
      const middle = (low + high) >> 1;
      const other = slots[2 * middle] as number;
      let order = other < head ? ~from : from + 1;
      if (other === head) {
        order = arena.compare(slots[2 * middle + 1] as number, key, lowShared < highShared ? lowShared : highShared);
      }
      if (order === 0) return middle;
      if (order < 0) {
        low = middle + 1;
        lowShared = ~order;
      } else {
        high = middle;
        highShared = order - 1;
      }
    }
    return ~low;
  }

  /** Returns the node if `owner` may change it, and otherwise a copy. */
  ownedBy(owner: object): RowNode {
    if (this.owner === owner) return this;
    const copy = new RowNode(owner, this.#slots, this.children?.slice());
    copy.#sharesSlots = true;
    copy.#lower = this.#lower;
    copy.upper = this.upper;
    copy.#prefixBytes = this.#prefixBytes;
    return copy;
  }

  /** The new row must have the same key. */
  replace(at: number, address: number): void {
    if (this.#sharesSlots) this.#slots = this.#slots.slice();
    this.#sharesSlots = false;
    this.#slots[2 * at + 1] = address;
  }

  insert(arena: RowArena, at: number, address: number): void {
    const slots = this.#slots;
    const head = arena.head(address, this.#prefixBytes);
    if (this.#sharesSlots) {
      this.#slots = slots.toSpliced(2 * at, 0, head, address);
      this.#sharesSlots = false;
      return;
    }
    // Array.splice takes longer, since it makes an array of what it removed.
    for (let i = slots.push(0, 0) - 1; i > 2 * at + 1; i--) slots[i] = slots[i - 2] as number;
    slots[2 * at] = head;
    slots[2 * at + 1] = address;
  }

  /**
   * Moves the keys from index `at` on to a new node, and returns it. Key `at` becomes the bound between the two. Only
   * after an insert.
   */
  split(arena: RowArena, at: number): RowNode {
    const bound = this.address(at);
    const moved = this.#slots.splice(2 * at);
    const next = new RowNode(this.owner, this.children ? moved.slice(2) : moved, this.children?.splice(at + 1));
    next.#prefixBytes = this.#prefixBytes;
    next.#narrow(arena, bound, this.upper);
    this.#narrow(arena, this.#lower, bound);
    return next;
  }

  #narrow(arena: RowArena, lower: number | undefined, upper: number | undefined): void {
    this.#lower = lower;
    this.upper = upper;
    if (lower === undefined || upper === undefined) return;
    const shared = commonPrefixBytes(arena.key(lower), arena.key(upper), this.#prefixBytes);
    if (shared === this.#prefixBytes) return;
    this.#prefixBytes = shared;
    for (let at = 0; at < this.count; at++) this.#slots[2 * at] = arena.head(this.address(at), shared);
  }
}
