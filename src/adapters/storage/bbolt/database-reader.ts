/**
 * Reads an etcd database file: its buckets, and each bucket's rows in key order. Memory holds only a few pages and the
 * path to them.
 *
 * The file may come from another member or a failing disk. Whatever it contains, reading terminates, and damage causes
 * only DatabaseError. Pages have no checksums, so only structural inconsistencies are detected.
 */
import { EMPTY, getUint32LE, getUint64LE } from '#core/base/bytes.ts';
import { Slab } from '#core/base/slab.ts';
import type { File } from '#core/ports/file-system.ts';
import { DatabaseError } from './database-error.ts';
import { BUCKET_HEADER_BYTES, LEAF_BUCKET, readMeta, type Meta } from './format.ts';
import { ALL_KEYS, BranchPage, isBranch, LeafPage, type KeyBounds } from './pages.ts';

export { DatabaseError } from './database-error.ts';

export interface DatabaseRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The largest page that bbolt makes. */
const PAGE_BYTES_MAX = 64 * 1024;
const PAGE_BYTES_MIN = 512;

/**
 * Slab size for pages whose rows the caller may retain. From 128 kB, malloc uses a new mmap for each allocation
 * (docs/internals/adr/0004-garbage.md), which took eight times as long as the read.
 */
const KEPT_BYTES = 120 * 1024;
/** Read-ahead size, used when a page closely follows the previous read. Pages are mostly stored in tree order. */
const AHEAD_BYTES = 56 * 1024;

/** Deeper than any tree of 2^64 rows. */
const DEPTH_MAX = 64;

/** A branch on the way through a tree. */
interface Visited {
  readonly branch: BranchPage;
  /** Index of the next child to visit. */
  next: number;
}

export class DatabaseReader {
  readonly #file: File;
  readonly #pageBytes: number;
  readonly #meta: Meta;
  readonly #memory = new LeafMemory();
  #pagesRead = 0;
  /** What was read last, and where it is in the file. */
  #last: Uint8Array = EMPTY;
  #lastOffset = 0;

  /** Throws DatabaseError. */
  constructor(file: File) {
    this.#file = file;
    const metas = candidates(file);
    const newest = metas.sort((a, b) => b.meta.txid - a.meta.txid)[0];
    if (newest === undefined) throw new DatabaseError('no valid meta page');
    this.#pageBytes = newest.pageBytes;
    this.#meta = newest.meta;
    if (this.#meta.highWater * this.#pageBytes > file.size()) throw new DatabaseError('the file is cut short');
  }

  /** How many pages the file has, free ones among them. */
  get pages(): number {
    return this.#meta.highWater;
  }

  /** Approximate number of pages read, for progress reports. */
  get pagesRead(): number {
    return this.#pagesRead;
  }

  /** The size of the database in bytes. In a snapshot file, a checksum may follow. */
  get sizeBytes(): number {
    return this.#meta.highWater * this.#pageBytes;
  }

  /** Returns each bucket's value, which locates its tree, by bucket name. */
  buckets(): Map<string, Uint8Array> {
    const buckets = new Map<string, Uint8Array>();
    for (const leaf of this.#tree(this.#meta.rootPage)) {
      for (let row = 0; row < leaf.count; row++) {
        if ((leaf.flags(row) & LEAF_BUCKET) !== 0) {
          buckets.set(Buffer.from(leaf.key(row)).toString('utf8'), leaf.value(row).slice());
        }
      }
    }
    return buckets;
  }

  /** The rows of a bucket, in key order. The caller may retain the bytes, which are in a slab shared by many rows. */
  *rows(bucket: Uint8Array): Generator<DatabaseRow> {
    const kept = new Slab(KEPT_BYTES, PAGE_BYTES_MAX);
    for (const leaf of this.leaves(bucket)) {
      leaf.page = kept.copyOf(leaf.page);
      for (let row = 0; row < leaf.count; row++) yield { key: leaf.key(row), value: leaf.value(row) };
    }
  }

  /**
   * The leaves of a bucket, in key order. The same object is yielded each time. A leaf's bytes stay valid while the
   * next leaf is in use, but no longer.
   */
  leaves(bucket: Uint8Array): Iterable<LeafPage> {
    if (bucket.length < BUCKET_HEADER_BYTES) throw new DatabaseError(`a bucket of ${bucket.length} bytes`);
    const root = getUint64LE(bucket, 0);
    // A small bucket has no page of its own: its leaf follows.
    return root === 0 ? inlined(bucket.subarray(BUCKET_HEADER_BYTES)) : this.#tree(root);
  }

  /** The leaves of a tree, in key order. A valid tree contains no page twice, which bounds the walk. */
  *#tree(root: number): Generator<LeafPage> {
    const leaf = new LeafPage();
    const path: Visited[] = [];
    let pagesLeft = this.#meta.highWater;
    let pageId = root;
    let keys: KeyBounds = ALL_KEYS;
    for (;;) {
      if (pagesLeft-- === 0 || path.length === DEPTH_MAX)
        throw new DatabaseError('the B+tree has a cycle or is too deep');
      const page = this.#page(pageId);
      if (isBranch(page)) path.push({ branch: new BranchPage(page.slice(), keys), next: 0 });
      else {
        leaf.open(page, keys);
        this.#memory.keep();
        yield leaf;
      }
      let visited = path.at(-1);
      while (visited !== undefined && visited.next === visited.branch.count) {
        path.pop();
        visited = path.at(-1);
      }
      if (visited === undefined) return;
      const { branch } = visited;
      pageId = branch.child(visited.next);
      keys = branch.keysBelow(visited.next);
      visited.next++;
    }
  }

  /** The constructor has checked that every page below the high-water mark is in the file. */
  #page(id: number): Uint8Array {
    if (id >= this.#meta.highWater) throw new DatabaseError(`page ${id} is beyond the end`);
    const first = this.#read(id, this.#pageBytes);
    const own = getUint64LE(first, 0);
    if (own !== id) throw new DatabaseError(`page ${id} says that it is page ${own}`);
    const overflow = getUint32LE(first, 12);
    if (id + overflow >= this.#meta.highWater) throw new DatabaseError(`page ${id} reaches beyond the end`);
    this.#pagesRead += overflow + 1;
    return overflow === 0 ? first : this.#read(id, (overflow + 1) * this.#pageBytes);
  }

  #read(pageId: number, length: number): Uint8Array {
    const offset = pageId * this.#pageBytes;
    const at = offset - this.#lastOffset;
    if (at >= 0 && at + length <= this.#last.length) return this.#last.subarray(at, at + length);
    const isClose = at > 0 && at <= this.#last.length + AHEAD_BYTES;
    this.#last = EMPTY;
    const bytes = this.#memory.take(isClose ? Math.max(length, AHEAD_BYTES) : length);
    const read = this.#file.read(bytes, offset);
    if (read < length) throw new DatabaseError(`the file ends within page ${pageId}`);
    this.#last = bytes.subarray(0, read);
    this.#lastOffset = offset;
    return bytes.subarray(0, length);
  }
}

/**
 * Reusable read buffers. Allocating one per page would cost more than the read, and cause a garbage collection every
 * few thousand pages.
 */
class LeafMemory {
  readonly #buffers: Uint8Array[] = Array.from({ length: 3 }, () => new Uint8Array(AHEAD_BYTES));
  #last = 0;
  /** The buffers that hold the last two leaves. They must not be overwritten. */
  #kept: readonly [number, number] = [0, 0];

  take(length: number): Uint8Array {
    this.#last = [0, 1, 2].find((at) => !this.#kept.includes(at)) as number;
    const buffer = this.#buffers[this.#last] as Uint8Array;
    const taken = buffer.length < length ? new Uint8Array(length) : buffer;
    this.#buffers[this.#last] = taken;
    return taken.subarray(0, length);
  }

  /** Protects the buffer that was taken last, because it holds a leaf. */
  keep(): void {
    if (this.#kept[0] !== this.#last) this.#kept = [this.#last, this.#kept[0]];
  }
}

/** A small bucket has no page of its own, but one leaf within the row that names it. */
function inlined(bytes: Uint8Array): LeafPage[] {
  if (isBranch(bytes)) throw new DatabaseError('an inline bucket is not a leaf page');
  const leaf = new LeafPage();
  leaf.open(bytes, ALL_KEYS);
  return [leaf];
}

/** Returns the valid metas in pages 0 and 1. The page size is not known yet, so every possible one is tried. */
function candidates(file: File): { meta: Meta; pageBytes: number }[] {
  const found: { meta: Meta; pageBytes: number }[] = [];
  const head = new Uint8Array(PAGE_BYTES_MAX + PAGE_BYTES_MIN);
  const length = file.read(head, 0);
  const offsets = [0];
  for (let at = PAGE_BYTES_MIN; at <= PAGE_BYTES_MAX; at *= 2) offsets.push(at);
  for (const at of offsets) {
    if (at + PAGE_BYTES_MIN > length) continue;
    const read = readMeta(head.subarray(at, at + PAGE_BYTES_MIN));
    if (read !== undefined && isPageSize(read.pageBytes) && (at === 0 || at === read.pageBytes)) found.push(read);
  }
  return found;
}

function isPageSize(bytes: number): boolean {
  return bytes >= PAGE_BYTES_MIN && bytes <= PAGE_BYTES_MAX && Number.isInteger(Math.log2(bytes));
}
