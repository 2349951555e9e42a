/**
 * Bulk-loads a B+tree bottom-up from rows in key order. Each page is written as soon as it is full, so branches are
 * interleaved with leaves and every step is short. Memory holds one unfinished page per level.
 */
import { EMPTY } from '#core/base/bytes.ts';
import type { File } from '#core/ports/file-system.ts';
import { PAGE_BYTES } from './format.ts';
import { PageBuilder } from './page-builder.ts';

/** Accepts complete pages in the order of their IDs. */
export interface PageSink {
  /** The id that the next page will have. */
  readonly nextPage: number;
  /** `pages` is valid only during the call. */
  write(pages: Uint8Array): void;
}

/** Writes consecutive pages to a file. */
export class PageAppender implements PageSink {
  readonly #file: Pick<File, 'write'>;
  nextPage: number;

  constructor(file: Pick<File, 'write'>, nextPage: number) {
    this.#file = file;
    this.nextPage = nextPage;
  }

  write(pages: Uint8Array): void {
    this.#file.write(pages, this.nextPage * PAGE_BYTES);
    this.nextPage += pages.length / PAGE_BYTES;
  }
}

interface Child {
  readonly firstKey: Uint8Array;
  readonly page: number;
}

export class TreeWriter {
  readonly #sink: PageSink;
  readonly #isLayoutOnly: boolean;
  readonly #leaf: PageBuilder;
  /** Parents of the leaves first. */
  readonly #levels: BranchLevel[] = [];

  /** With `isLayoutOnly`, pages have the correct lengths but arbitrary contents. */
  constructor(sink: PageSink, isLayoutOnly = false) {
    this.#sink = sink;
    this.#isLayoutOnly = isLayoutOnly;
    this.#leaf = new PageBuilder('leaf', isLayoutOnly);
  }

  add(key: Uint8Array, value: Uint8Array, flags: number): void {
    this.#leafFor(key.length + value.length).add(key, value, flags);
  }

  takeRow(bytes: Uint8Array, keyStart: number, valueStart: number, end: number): void {
    this.#leafFor(end - keyStart).takeRow(bytes, keyStart, valueStart, end);
  }

  #leafFor(rowBytes: number): PageBuilder {
    if (!this.#leaf.fits(rowBytes)) this.#addChild(0, writePage(this.#sink, this.#leaf));
    return this.#leaf;
  }

  /** The root page; undefined when nothing was added. */
  finish(): number | undefined {
    if (this.#leaf.count === 0) return undefined;
    this.#addChild(0, writePage(this.#sink, this.#leaf));
    for (let at = 0; ; at++) {
      const level = this.#levels[at] as BranchLevel;
      const only = level.onlyChild;
      if (only !== undefined) return only.page;
      this.#addChild(at + 1, level.finish());
    }
  }

  #addChild(at: number, child: Child): void {
    const level = (this.#levels[at] ??= new BranchLevel(this.#sink, new PageBuilder('branch', this.#isLayoutOnly)));
    const full = level.add(child);
    if (full !== undefined) this.#addChild(at + 1, full);
  }
}

/**
 * One level of branch pages. The newest child is held back until it is known whether it is the last, because no page
 * may end up with a single child.
 */
class BranchLevel {
  readonly #sink: PageSink;
  readonly #branch: PageBuilder;
  #waiting: Child | undefined;
  #children = 0;

  constructor(sink: PageSink, branch: PageBuilder) {
    this.#sink = sink;
    this.#branch = branch;
  }

  /** The level's child if it has only one, in which case no branch is needed. */
  get onlyChild(): Child | undefined {
    return this.#children === 1 ? this.#waiting : undefined;
  }

  /** Returns the finished page, if the current one was full. */
  add(child: Child): Child | undefined {
    const { firstKey, page } = this.#waiting ?? child;
    const isFirst = this.#waiting === undefined;
    this.#waiting = child;
    this.#children++;
    if (isFirst) return undefined;
    const full = this.#branch.fits(firstKey.length) ? undefined : writePage(this.#sink, this.#branch);
    this.#branch.add(firstKey, EMPTY, page);
    return full;
  }

  /** Writes the last page, including the child that was held back. */
  finish(): Child {
    const { firstKey, page } = this.#waiting as Child;
    this.#branch.add(firstKey, EMPTY, page);
    return writePage(this.#sink, this.#branch);
  }
}

function writePage(sink: PageSink, builder: PageBuilder): Child {
  const firstKey = builder.firstKey();
  const page = sink.nextPage;
  sink.write(builder.finish(page));
  return { firstKey, page };
}
