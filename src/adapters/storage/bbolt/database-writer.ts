/** Writes a database file in etcd's schema: a root bucket whose elements are the buckets. */
import { assert } from '#core/base/assert.ts';
import { compareBytes } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import {
  encodeBucketValue,
  encodeEmptyBucketValue,
  encodeMetaPage,
  LEAF_BUCKET,
  PAGE_BYTES,
  PAGE_FREELIST,
  writePageHeader,
} from './format.ts';
import { PageAppender, TreeWriter } from './tree-writer.ts';

/** The output. Writes are sequential, except that the first HEAD_BYTES are written last. */
export interface DatabaseFile {
  /** `bytes` is valid only during the call. */
  write(bytes: Uint8Array, position: number): void;
}

const FREELIST_PAGE = 2;
const FIRST_DATA_PAGE = 3;
const TXID = 2;

/** The metas and the freelist: all that is written out of order. */
export const HEAD_BYTES = FIRST_DATA_PAGE * PAGE_BYTES;

export class DatabaseWriter {
  readonly #file: DatabaseFile;
  readonly #buckets: { name: Uint8Array; root: number | undefined }[] = [];
  readonly #pages: PageAppender;
  readonly isLayoutOnly: boolean;
  #tree: TreeWriter | undefined;

  /** With `isLayoutOnly`, only the size and the first HEAD_BYTES are correct. */
  constructor(file: DatabaseFile, { isLayoutOnly } = { isLayoutOnly: false }) {
    this.isLayoutOnly = isLayoutOnly;
    this.#file = file;
    this.#pages = new PageAppender(file, FIRST_DATA_PAGE);
  }

  /** Buckets must come in the order of their names. */
  beginBucket(name: string): void {
    assert(this.#tree === undefined, 'bucket begun within another', { name });
    const bytes = utf8Encode(name);
    const last = this.#buckets.at(-1);
    assert(last === undefined || compareBytes(last.name, bytes) < 0, 'buckets out of order', { name });
    this.#buckets.push({ name: bytes, root: undefined });
    this.#tree = this.#newTree();
  }

  /** Rows of the bucket must come in the order of their keys. Both are copied. */
  add(key: Uint8Array, value: Uint8Array): void {
    assert(this.#tree !== undefined, 'row outside of a bucket');
    this.#tree.add(key, value, 0);
  }

  /** As add(), for a RowVisitor. A layout does not read `bytes`. */
  takeRow(bytes: Uint8Array, keyStart: number, valueStart: number, end: number): void {
    assert(this.#tree !== undefined, 'row outside of a bucket');
    this.#tree.takeRow(bytes, keyStart, valueStart, end);
  }

  endBucket(): void {
    const bucket = this.#buckets.at(-1);
    assert(this.#tree !== undefined && bucket !== undefined, 'no bucket to end');
    bucket.root = this.#tree.finish();
    this.#tree = undefined;
  }

  /** Writes the root bucket, the freelist and the metas; returns the size of the file in bytes. */
  finish(): number {
    const root = this.#newTree();
    for (const { name, root: page } of this.#buckets) {
      root.add(name, page === undefined ? encodeEmptyBucketValue() : encodeBucketValue(page), LEAF_BUCKET);
    }
    const rootPage = root.finish();
    assert(rootPage !== undefined, 'a database without buckets');
    const freelist = new Uint8Array(PAGE_BYTES);
    writePageHeader(freelist, { id: FREELIST_PAGE, flags: PAGE_FREELIST, count: 0, overflow: 0 });
    this.#file.write(freelist, FREELIST_PAGE * PAGE_BYTES);
    for (const id of [0, 1]) {
      const txid = id === TXID % 2 ? TXID : TXID - 1;
      const meta = { rootPage, freelistPage: FREELIST_PAGE, highWater: this.#pages.nextPage, txid };
      this.#file.write(encodeMetaPage(id, meta), id * PAGE_BYTES);
    }
    return this.#pages.nextPage * PAGE_BYTES;
  }

  #newTree(): TreeWriter {
    return new TreeWriter(this.#pages, this.isLayoutOnly);
  }
}
