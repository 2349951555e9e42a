/** A cursor over one tree of an LMDB data file, read from its pages. */
import { assert } from '#core/base/assert.ts';
import { copyRange } from '#core/base/slab.ts';
import type { ValueVisitor } from '#core/mvcc/backend.ts';
import { Branch } from './branch.ts';
import { LargeValues } from './large-values.ts';
import { type PageFile, PageWindow } from './page-file.ts';
import type { StoredCursor } from '../stored-rows.ts';
import {
  compareNode,
  isBranchPage,
  isLargeValue,
  keyLength,
  keyStart,
  nodeAt,
  nodeCount,
  valueLength,
  valuePage,
  valuePageCount,
} from '../tree-pages.ts';

/** Deeper than any tree that fits into a file. */
const DEPTH_MAX = 32;

const DESCENTS_MAX = 8;

/** A branch on the way to the current row. */
interface Step {
  readonly branch: Branch;
  /** Index of the child that was followed. */
  index: number;
}

export class TreeCursor implements StoredCursor {
  readonly #file: PageFile;
  /** undefined: the tree is empty. */
  readonly #root: number | undefined;
  readonly #window: PageWindow;
  readonly #path: Step[] = [];
  /** The current leaf: where it begins in the window, and how many rows it has. */
  #leaf = 0;
  #count = 0;
  #index = 0;
  /** The current row's node in the window. */
  #node = 0;
  keyBytes = 0;
  /** Consecutive searches from the root since a key was last found near the previous one. */
  #descents = 0;
  /** Whether the last find() appeared to move to the very next row. */
  #isInOrder = false;
  readonly #largeValues: LargeValues;

  constructor(file: PageFile, root: number | undefined) {
    this.#file = file;
    this.#root = root;
    this.#window = new PageWindow(file);
    this.#largeValues = new LargeValues(file);
  }

  seek(key: Uint8Array): boolean {
    assert(this.#file.isOpen, 'view used after close');
    if (this.#root === undefined) return this.#leave();
    // Under random access a row is rarely near the previous one, so the nearby leaves are checked only occasionally.
    if (this.#descents < DESCENTS_MAX || this.#descents % DESCENTS_MAX === 0) {
      if (this.#isWithinLeaf(key) || this.#isInNextLeaf(key)) this.#descents = 0;
      else this.#descend(this.#root, key);
    } else {
      this.#descend(this.#root, key);
    }
    this.#index = firstFrom(this.#window.bytes, this.#leaf, this.#count, key);
    return this.#index < this.#count ? this.#arrive() : this.#nextLeaf();
  }

  seekBefore(key: Uint8Array): boolean {
    assert(this.#file.isOpen, 'view used after close');
    if (this.#root === undefined) return this.#leave();
    this.#descend(this.#root, key.length === 0 ? undefined : key);
    const { bytes } = this.#window;
    this.#index = (key.length === 0 ? this.#count : firstFrom(bytes, this.#leaf, this.#count, key)) - 1;
    return this.#index >= 0 ? this.#arrive() : this.#previousLeaf();
  }

  next(): boolean {
    assert(this.#file.isOpen && this.keyBytes > 0, 'cursor is on no row');
    this.#index++;
    return this.#index < this.#count ? this.#arrive() : this.#nextLeaf();
  }

  startsWith(prefix: Uint8Array): boolean {
    if (this.keyBytes < prefix.length) return false;
    const at = keyStart(this.#node);
    const { bytes } = this.#window;
    for (let i = prefix.length - 1; i >= 0; i--) if (bytes[at + i] !== prefix[i]) return false;
    return true;
  }

  isOn(key: Uint8Array): boolean {
    return this.keyBytes === key.length && this.startsWith(key);
  }

  compareKey(key: Uint8Array): number {
    return compareNode(this.#window.bytes, this.#node, key);
  }

  visitKey(visitor: ValueVisitor): void {
    const at = keyStart(this.#node);
    visitor.take(this.#window.bytes, at, at + this.keyBytes);
  }

  /** Moves to the row with exactly this key and returns whether it exists. If not, the position is unspecified. */
  find(key: Uint8Array): boolean {
    assert(this.#file.isOpen, 'view used after close');
    // Rows are usually read in the order in which they were written.
    if (this.#isInOrder && this.keyBytes > 0 && this.next() && this.isOn(key)) return true;
    const indexBefore = this.#index;
    const isFound = this.seek(key) && this.isOn(key);
    this.#isInOrder = isFound && this.#descents === 0 && (this.#index === indexBefore + 1 || this.#index === 0);
    return isFound;
  }

  takeKey(): Uint8Array {
    assert(this.keyBytes > 0, 'cursor is on no row');
    const at = keyStart(this.#node);
    return copyRange(this.#window.bytes, at, at + this.keyBytes);
  }

  takeValue(): Uint8Array {
    let value: Uint8Array | undefined;
    this.visitValue({
      take: (bytes, start, end) => {
        value = bytes.slice(start, end);
      },
    });
    return value as Uint8Array;
  }

  visitValue(visitor: ValueVisitor): void {
    assert(this.keyBytes > 0, 'cursor is on no row');
    const { bytes } = this.#window;
    const length = valueLength(bytes, this.#node);
    if (isLargeValue(bytes, this.#node)) {
      // A damaged length must not size a buffer.
      if (length > valuePageCount(bytes, this.#node) * this.#file.pageBytes)
        throw new Error('a value exceeds its pages');
      this.#largeValues.visit(valuePage(bytes, this.#node), length, visitor);
    } else {
      const at = keyStart(this.#node) + this.keyBytes;
      visitor.take(bytes, at, at + length);
    }
  }

  /** Rows that are asked for one after the other are often in the same leaf. */
  #isWithinLeaf(key: Uint8Array): boolean {
    if (this.#count === 0) return false;
    const { bytes } = this.#window;
    return (
      compareNode(bytes, nodeAt(bytes, this.#leaf, 0), key) <= 0 &&
      compareNode(bytes, nodeAt(bytes, this.#leaf, this.#count - 1), key) >= 0
    );
  }

  /** Moves to the next leaf if the parent branch shows that `key` belongs there. */
  #isInNextLeaf(key: Uint8Array): boolean {
    const step = this.#path.at(-1);
    if (this.#count === 0 || step === undefined) return false;
    const { branch, index } = step;
    if (index + 2 >= branch.count) return false;
    if (branch.compare(index + 1, key) > 0 || branch.compare(index + 2, key) <= 0) return false;
    step.index++;
    this.#openLeaf(branch.child(step.index));
    return true;
  }

  /** To the leaf in which `key` would be; undefined: to the last one. */
  #descend(from: number, key: Uint8Array | undefined): void {
    this.#path.length = 0;
    this.#descents++;
    let page = from;
    for (let branch = this.#branch(page); branch !== undefined; branch = this.#branch(page)) {
      page = this.#follow(branch, key === undefined ? branch.count - 1 : branch.find(key));
    }
  }

  /** Down the first or the last node of each branch. */
  #descendAlong(from: number, isLast: boolean): void {
    let page = from;
    for (let branch = this.#branch(page); branch !== undefined; branch = this.#branch(page)) {
      page = this.#follow(branch, isLast ? branch.count - 1 : 0);
    }
  }

  #follow(branch: Branch, index: number): number {
    if (this.#path.length === DEPTH_MAX) throw new Error('the B+tree has a cycle or is too deep');
    this.#path.push({ branch, index });
    return branch.child(index);
  }

  /** Returns the page if it is a branch. Otherwise makes it the current leaf. */
  #branch(page: number): Branch | undefined {
    const known = this.#file.known.branch(page);
    if (known !== undefined) return known;
    const start = this.#window.open(page);
    const { bytes } = this.#window;
    if (isBranchPage(bytes, start)) {
      const branch = new Branch(bytes.slice(start, start + this.#file.pageBytes));
      this.#file.known.addBranch(page, branch);
      return branch;
    }
    this.#leaf = start;
    this.#count = nodeCount(bytes, start);
    return undefined;
  }

  /** `page` must be a leaf. */
  #openLeaf(page: number): void {
    this.#leaf = this.#window.open(page);
    this.#count = nodeCount(this.#window.bytes, this.#leaf);
  }

  #nextLeaf(): boolean {
    const parent = this.#path[this.#path.length - 1];
    if (parent !== undefined && parent.index + 1 < parent.branch.count) {
      this.#openLeaf(parent.branch.child(++parent.index));
      this.#index = 0;
      return this.#arrive();
    }
    for (let step = this.#path.pop(); step !== undefined; step = this.#path.pop()) {
      if (step.index + 1 === step.branch.count) continue;
      this.#descendAlong(this.#follow(step.branch, step.index + 1), false);
      this.#index = 0;
      return this.#arrive();
    }
    return this.#leave();
  }

  #previousLeaf(): boolean {
    for (let step = this.#path.pop(); step !== undefined; step = this.#path.pop()) {
      if (step.index === 0) continue;
      this.#descendAlong(this.#follow(step.branch, step.index - 1), true);
      this.#index = this.#count - 1;
      return this.#arrive();
    }
    return this.#leave();
  }

  #arrive(): boolean {
    const { bytes } = this.#window;
    this.#node = nodeAt(bytes, this.#leaf, this.#index);
    this.keyBytes = keyLength(bytes, this.#node);
    return true;
  }

  #leave(): boolean {
    this.#count = 0;
    this.keyBytes = 0;
    return false;
  }
}

/** The first row of a leaf whose key is not below `key`. */
function firstFrom(bytes: Uint8Array, start: number, count: number, key: Uint8Array): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareNode(bytes, nodeAt(bytes, start, middle), key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
