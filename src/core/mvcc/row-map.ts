/**
 * An ordered map of rows: a copy-on-write B-tree of arena addresses (row-node.ts). Ascending keys are appended without
 * a search, and leave full nodes behind.
 */
import { RowArena } from './row-arena.ts';
import { RowNode } from './row-node.ts';
import { SearchKey } from './search-key.ts';
import type { RowCursor, SortedRows } from './sorted-rows.ts';

const KEY = new SearchKey();

export class RowMap implements SortedRows {
  #arena = new RowArena();
  /** Marks the nodes that this map does not share. It is not the map itself, which shared nodes would keep alive. */
  readonly #owner = {};
  /** No leaf is empty, except as the root. */
  #root = new RowNode(this.#owner);
  #size = 0;
  /** Rows with the least and the greatest key, unless the map is empty. */
  #least = 0;
  #greatest = 0;

  get size(): number {
    return this.#size;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const arena = this.#arena;
    const wanted = KEY.load(key);
    // The old revisions that a long read asks for sort before all rows.
    if (this.#size === 0 || arena.compare(this.#least, wanted, 0) > 0) return undefined;
    const leaf = leafOf(arena, this.#root, wanted);
    const found = leaf.search(arena, wanted);
    return found < 0 ? undefined : arena.value(leaf.address(found));
  }

  /** Returns whether the key is new. A row that is replaced keeps its memory as long as the map lives. */
  set(key: Uint8Array, value: Uint8Array): boolean {
    const arena = this.#arena;
    const size = this.#size;
    const address = arena.add(key, value);
    const isAppended = size === 0 || arena.compare(this.#greatest, KEY.load(key), 0) < 0;
    if (isAppended) this.#greatest = address;
    this.#root = this.#root.ownedBy(this.#owner);
    this.#setBelow(this.#root, address, isAppended);
    if (this.#root.isOverfull) {
      this.#root = new RowNode(this.#owner, [], [this.#root]);
      this.#splitChild(this.#root, 0, isAppended);
    }
    return this.#size > size;
  }

  /**
   * Returns a copy-on-write copy. This map stays readable, but must not change afterwards. A second fork invalidates
   * the first.
   */
  fork(): RowMap {
    const fork = new RowMap();
    fork.#arena = this.#arena.fork();
    fork.#root = this.#root;
    fork.#size = this.#size;
    fork.#least = this.#least;
    fork.#greatest = this.#greatest;
    return fork;
  }

  cursor(): RowCursor {
    return new RowMapCursor(this.#arena, this.#root);
  }

  last(before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    const arena = this.#arena;
    const bound = before && KEY.load(before);
    for (let node = this.#root; ;) {
      const below = bound === undefined ? node.count : countBelow(node.search(arena, bound));
      if (node.children === undefined) {
        if (below === 0) return undefined;
        return { key: arena.key(node.address(below - 1)), value: arena.value(node.address(below - 1)) };
      }
      node = node.children[below] as RowNode;
    }
  }

  /** Unless the row is appended, KEY holds its key. The caller owns `node`, and splits it if necessary. */
  #setBelow(node: RowNode, address: number, isAppended: boolean): void {
    const found = isAppended ? ~node.count : node.search(this.#arena, KEY);
    const { children } = node;
    if (children !== undefined) {
      const at = countUpTo(found);
      const child = (children[at] = (children[at] as RowNode).ownedBy(this.#owner));
      this.#setBelow(child, address, isAppended);
      if (child.isOverfull) this.#splitChild(node, at, isAppended);
    } else if (found >= 0) {
      node.replace(found, address);
    } else {
      node.insert(this.#arena, ~found, address);
      this.#size++;
      // Every leaf but the first begins with its lower bound.
      if (found === ~0) this.#least = address;
    }
  }

  #splitChild(parent: RowNode, at: number, isAppended: boolean): void {
    const children = parent.children as RowNode[];
    const child = children[at] as RowNode;
    const kept = isAppended ? child.count - 1 : child.count >> 1;
    parent.insert(this.#arena, at, child.address(kept));
    children.splice(at + 1, 0, child.split(this.#arena, kept));
  }
}

class RowMapCursor implements RowCursor {
  readonly #arena: RowArena;
  readonly #root: RowNode;
  #leaf: RowNode | undefined;
  #at = 0;
  /** The current row's key, made when it is first asked for. */
  #key: Uint8Array | undefined;

  constructor(arena: RowArena, root: RowNode) {
    this.#arena = arena;
    this.#root = root;
  }

  get live(): boolean {
    return this.#leaf !== undefined;
  }

  get key(): Uint8Array {
    return (this.#key ??= this.#arena.key((this.#leaf as RowNode).address(this.#at)));
  }

  get value(): Uint8Array {
    return this.#arena.value((this.#leaf as RowNode).address(this.#at));
  }

  seek(key: Uint8Array): boolean {
    const leaf = leafOf(this.#arena, this.#root, KEY.load(key));
    return this.#moveTo(leaf, countBelow(leaf.search(this.#arena, KEY)));
  }

  next(): boolean {
    return this.#leaf !== undefined && this.#moveTo(this.#leaf, this.#at + 1);
  }

  /** Leaves are shared between maps, and so cannot link to their neighbours. */
  #moveTo(leaf: RowNode, at: number): boolean {
    const arena = this.#arena;
    const isInLeaf = at < leaf.count;
    this.#key = undefined;
    this.#at = isInLeaf ? at : 0;
    if (isInLeaf) this.#leaf = leaf;
    else this.#leaf = leaf.upper === undefined ? undefined : leafOf(arena, this.#root, KEY.load(arena.key(leaf.upper)));
    return this.#leaf !== undefined;
  }
}

/** The leaf that holds `key` if any does. */
function leafOf(arena: RowArena, root: RowNode, key: SearchKey): RowNode {
  let node = root;
  while (node.children !== undefined) node = node.children[countUpTo(node.search(arena, key))] as RowNode;
  return node;
}

/** From the result of a search: how many keys of the node are below the key. */
function countBelow(found: number): number {
  return found >= 0 ? found : ~found;
}

/** Likewise, how many are not above it. */
function countUpTo(found: number): number {
  return found >= 0 ? found + 1 : ~found;
}
