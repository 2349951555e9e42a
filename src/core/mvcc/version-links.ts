/**
 * Remembers, for recent revisions, which version each has replaced and which revision has replaced it in turn. A write
 * knows both at no cost. A compaction would otherwise search table `hist` once or twice per row, in random key order.
 *
 * It is only a shortcut: a compaction asks the index about any row that is not known here, and gets the same result.
 * Only the first change of a revision is remembered, because most revisions have no other.
 *
 * Invariant: every change from revision #since on has been reported, and has happened or is about to.
 */
import type { KeyVersion } from './key-index.ts';

const PAGE_REVISIONS = 4096;
/** Takes 16 MB. Kubernetes keeps up to 10 minutes of history, which are 900,000 revisions with 5,000 nodes. */
const PAGES_MAX = 256;

/** The fields of a revision. A distance is that between two main revisions, plus 1; 0 stands for no such version. */
const NEXT_DISTANCE = 0;
const PREVIOUS_DISTANCE = 1;
const PREVIOUS_SUB = 2;
const PREVIOUS_VALUE_BYTES = 3;
const FIELDS = 4;
/** Marks a revision whose previous version is too old for the field. */
const UNKNOWN = 0xffff_ffff;

export type ReplacedVersion = Pick<KeyVersion, 'main' | 'sub' | 'valueBytes'>;

export interface Links {
  /** The live version that the change has replaced or deleted. */
  readonly previous: ReplacedVersion | undefined;
  /** The main revision of the key's next change. Infinity if there is none yet, and for any tombstone. */
  readonly nextMain: number;
}

export class VersionLinks {
  /** Page i holds the revisions from #since + i * PAGE_REVISIONS on. */
  #pages: Uint32Array[] = [];
  #since = 0;

  /** Call for every change, in order. */
  add(main: number, sub: number, previous: ReplacedVersion | undefined): void {
    if (this.#pages.length === 0) {
      // clear() may come between two changes of a large write. The rest of that revision is then not remembered.
      if (sub > 0) return;
      this.#since = main;
    }
    if (sub === 0) this.#addRevision(main, previous);
    if (previous?.sub === 0 && previous.main >= this.#since) {
      this.#set(previous.main, NEXT_DISTANCE, main - previous.main + 1);
    }
  }

  /** The links of a change that has happened; undefined if they are not known. */
  of(main: number, sub: number): Links | undefined {
    const page = sub === 0 ? this.#pageOf(main) : undefined;
    if (page === undefined) return undefined;
    const at = this.#offsetOf(main);
    const back = page[at + PREVIOUS_DISTANCE] as number;
    const ahead = page[at + NEXT_DISTANCE] as number;
    if (back === UNKNOWN) return undefined;
    const previous = {
      main: main - back + 1,
      sub: page[at + PREVIOUS_SUB] as number,
      valueBytes: page[at + PREVIOUS_VALUE_BYTES] as number,
    };
    return { previous: back === 0 ? undefined : previous, nextMain: ahead === 0 ? Infinity : main + ahead - 1 };
  }

  /** Frees memory. Revisions from `main` on stay known. */
  dropBefore(main: number): void {
    while (this.#pages.length > 0 && this.#since + PAGE_REVISIONS <= main) this.#dropPage();
  }

  /** Forgets everything. Call when a reported change does not happen, or versions change in any other way. */
  clear(): void {
    this.#pages = [];
  }

  #addRevision(main: number, previous: ReplacedVersion | undefined): void {
    while (this.#pageOf(main) === undefined) {
      if (this.#pages.length === PAGES_MAX) this.#dropPage();
      this.#pages.push(new Uint32Array(PAGE_REVISIONS * FIELDS));
    }
    if (previous === undefined) return;
    this.#set(main, PREVIOUS_DISTANCE, Math.min(main - previous.main + 1, UNKNOWN));
    this.#set(main, PREVIOUS_SUB, previous.sub);
    this.#set(main, PREVIOUS_VALUE_BYTES, previous.valueBytes);
  }

  #dropPage(): void {
    this.#pages.shift();
    this.#since += PAGE_REVISIONS;
  }

  #set(main: number, field: number, value: number): void {
    (this.#pageOf(main) as Uint32Array)[this.#offsetOf(main) + field] = value;
  }

  #pageOf(main: number): Uint32Array | undefined {
    return main < this.#since ? undefined : this.#pages[Math.floor((main - this.#since) / PAGE_REVISIONS)];
  }

  #offsetOf(main: number): number {
    return ((main - this.#since) % PAGE_REVISIONS) * FIELDS;
  }
}
