/** Reads values stored in overflow pages. One buffer is reused, because allocation costs more than the read. */
import { EMPTY } from '#core/base/bytes.ts';
import type { ValueVisitor } from '#core/mvcc/backend.ts';
import type { PageFile } from './page-file.ts';
import { LARGE_VALUE_START } from '../tree-pages.ts';

/** While values are consecutive in the file, the read-ahead doubles with each read, up to this size. */
const AHEAD_BYTES_MAX = 120 * 1024;

export class LargeValues {
  readonly #file: PageFile;
  /** Its first #length bytes are those of the file from #page on. */
  #bytes = EMPTY;
  #page = 0;
  #length = 0;

  constructor(file: PageFile) {
    this.#file = file;
  }

  visit(page: number, valueBytes: number, visitor: ValueVisitor): void {
    const { pageBytes } = this.#file;
    const needed = LARGE_VALUE_START + valueBytes;
    let at = (page - this.#page) * pageBytes;
    if (at < 0 || at + needed > this.#length) {
      // The rest of the last value's page, and a leaf, may lie in between.
      const isSequential = at > 0 && at < this.#length + 2 * pageBytes;
      this.#read(page, Math.max(needed, isSequential ? Math.min(2 * at, AHEAD_BYTES_MAX) : 0));
      if (this.#length < needed) throw new Error(`page ${page} is cut short`);
      at = 0;
    }
    visitor.take(this.#bytes, at + LARGE_VALUE_START, at + needed);
  }

  #read(page: number, length: number): void {
    if (length > this.#bytes.length) this.#bytes = new Uint8Array(length);
    this.#page = page;
    // If the read throws, nothing in the buffer is valid.
    this.#length = 0;
    this.#length = this.#file.readBytes(this.#bytes, length, page);
  }
}
