/**
 * Keeps LMDB from meeting a failed page write. The add-on may report that as MDB_BAD_TXN, after which no further commit
 * is allowed (ADR 2).
 *
 * Before each commit, zeros are written after the last page of the database: as many as the commit is likely to append,
 * and at least one page. A disk that is full or broken fails that write instead. The commit overwrites most of the zeros
 * while they are still in the page cache.
 */
import { fstatSync, ftruncate, ftruncateSync, write, writeSync } from 'node:fs';
import { promisify } from 'node:util';
import { codeOf } from '#core/base/thrown.ts';
import { readNewestCommit } from './meta-pages.ts';
import { freeRuns } from './page-audit.ts';
import { HEADER_BYTES } from './page-format.ts';

/** A commit takes about this much space per byte of its rows, and this many pages for the trees above them. */
const ROW_FACTOR = 1.25;
const TREE_PAGES = 16;
/** Free pages may be scattered or pinned by a reader, so this much of a commit is reserved even if there are many. */
const ALWAYS_RESERVED_BYTES = 4 * 1024 ** 2;
/** The reserve grows by this much more than is needed, so that small commits seldom extend it. */
const STEP_BYTES = 64 * 1024;
const ZEROS = new Uint8Array(1024 ** 2);

/** The errors of a file that cannot grow. */
export const FULL_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG']);

/** The ID and the pages of the newest commit. */
export interface FileUsage {
  readonly txn: number;
  readonly pageBytes: number;
  /** The end of the last page, used or free. */
  readonly endBytes: number;
  readonly usedBytes: number;
}

export interface PlannedCommit {
  /** See WriteInstructions. */
  readonly rowBytes: number;
  readonly largeValues: readonly number[];
  /** LMDB reuses only the pages that were freed before this transaction. */
  readonly oldestReadTxn: number;
}

/** The file must have no other writer, and no method may be called during a commit. */
export class FileReserve {
  readonly #fd: number;
  /** The reserve is [#start, #end). #start never decreases, so a damaged meta page cannot move it into the data. */
  #start: number;
  #end: number;

  constructor(fd: number) {
    this.#fd = fd;
    this.#start = this.#end = fstatSync(fd).size;
  }

  /** Call after each commit. */
  advance({ endBytes }: FileUsage): void {
    this.#start = Math.max(this.#start, endBytes);
    this.#end = Math.max(this.#end, endBytes);
  }

  /** Rejects with the system's error if the commit would probably fail. */
  async prepare(usage: FileUsage, commit: PlannedCommit): Promise<void> {
    const { pageBytes, endBytes, usedBytes } = usage;
    const commitBytes = estimatedBytes(commit, pageBytes);
    // Where the file would end if the commit used every free page. A damaged page count must not fill the disk.
    const packedEnd = Math.min(usedBytes, endBytes) + commitBytes;
    const neededEnd = Math.max(packedEnd, endBytes + Math.min(commitBytes, ALWAYS_RESERVED_BYTES));
    const wantedEnd = neededEnd > this.#end ? Math.ceil((neededEnd + STEP_BYTES) / pageBytes) * pageBytes : this.#end;
    const end = Math.max(wantedEnd, this.#start + pageBytes);
    // A broken disk also refuses to overwrite, and so does a full copy-on-write file system.
    await writeZeros(this.#fd, this.#start, Math.min(this.#end, this.#start + pageBytes));
    try {
      await writeZeros(this.#fd, this.#end, end);
      this.#end = end;
    } catch (error) {
      await new Promise<void>((resolve) => this.dropExcess(resolve));
      // Deletes and compactions must continue on a full disk, in the free pages.
      if (!FULL_CODES.has(codeOf(error)) || !this.#fitsWithoutGrowth(usage, commit)) throw error;
    }
  }

  /** Reads the free list, which takes too long to do before every commit. */
  #fitsWithoutGrowth({ pageBytes, endBytes }: FileUsage, commit: PlannedCommit): boolean {
    const runs = freeRuns(this.#fd, readNewestCommit(this.#fd), commit.oldestReadTxn);
    runs.push(Math.floor((this.#end - endBytes) / pageBytes));
    if (runs.reduce((sum, pages) => sum + pages) * pageBytes < estimatedBytes(commit, pageBytes)) return false;
    // Place the largest values into the longest runs.
    runs.sort((a, b) => a - b);
    let pagesLeft = 0;
    return commit.largeValues
      .toSorted((a, b) => b - a)
      .every((bytes) => {
        const pages = Math.ceil((HEADER_BYTES + bytes) / pageBytes);
        if (pagesLeft < pages) pagesLeft = runs.pop() ?? 0;
        pagesLeft -= pages;
        return pagesLeft >= 0;
      });
  }

  /** Frees what a failed write left after the reserve, because the WAL needs the space. Ignores errors. */
  dropExcess(done: () => void): void {
    ftruncate(this.#fd, this.#end, () => done());
  }

  /** Truncates the reserve. */
  release(): void {
    try {
      // A file of another length has been truncated meanwhile, and extending it would hide that.
      if (this.#end > this.#start && fstatSync(this.#fd).size === this.#end) ftruncateSync(this.#fd, this.#start);
      this.#end = this.#start;
    } catch {
      // The zeros remain, as after a crash, and later commits overwrite them.
    }
  }
}

export function estimatedBytes({ rowBytes }: PlannedCommit, pageBytes: number): number {
  return rowBytes * ROW_FACTOR + TREE_PAGES * pageBytes;
}

async function writeZeros(fd: number, start: number, end: number): Promise<void> {
  for (let at = start; at < end;) {
    at += (await promisify(write)(fd, ZEROS, 0, Math.min(ZEROS.length, end - at), at)).bytesWritten;
  }
}

export function writeZerosSync(fd: number, start: number, end: number): void {
  for (let at = start; at < end;) at += writeSync(fd, ZEROS, 0, Math.min(ZEROS.length, end - at), at);
}
