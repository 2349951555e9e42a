/** Reads the rows of a damaged data file that pass their checksums. */
import { EMPTY, compareBytes } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import type { Table } from '#core/mvcc/backend.ts';
import { runToEnd } from '#core/ports/job.ts';
import { survivingCommit, type StoredCommit } from '../lmdb/meta-pages.ts';
import { auditCommit } from '../lmdb/page-audit.ts';
import { PageView } from '../lmdb/reader/page-view.ts';
import { pagesOfFile } from '../lmdb/shared-pages.ts';
import { Block } from './block.ts';
import { readSums } from './journal.ts';
import type { TableSums } from './table-sums.ts';

/** Keys whose rows, if there were any, are lost. */
export interface Gap {
  readonly first: Uint8Array;
  /** Exclusive unless `isRow`; undefined at the end of the table. */
  readonly last: Uint8Array | undefined;
  /** It is one row, whose value is damaged. */
  readonly isRow: boolean;
}

export class SalvagedFile {
  readonly #fd: number;
  readonly #commit: StoredCommit;
  /** undefined if they are unreadable. */
  readonly #sums: TableSums | undefined;

  /** Throws if the file has no intact meta page. */
  constructor(fd: number, path: string) {
    const commit = survivingCommit(fd, true);
    if (commit === undefined) throw new Error(`nothing in ${path} can be found: no meta page leads to its tables`);
    this.#fd = fd;
    this.#commit = commit;
    try {
      this.#sums = readSums(new PageView(pagesOfFile(fd, commit)));
    } catch {
      this.#sums = undefined;
    }
  }

  /** Whether read() can detect an outdated block. */
  get hasSums(): boolean {
    return this.#sums !== undefined;
  }

  /** Passes the readable rows to `onRow`, in key order. Rows of an index that are still in the journal are left out. */
  read(table: Table, onRow: (key: Uint8Array, value: Uint8Array) => void): { gaps: Gap[]; isOutdated: boolean } {
    const gaps: Gap[] = [];
    /** Where the blocks read so far end; undefined after the last block. */
    let end: Uint8Array | undefined = EMPTY;
    let sum = 0;
    let values = 0;
    const onValue = (bytes: Uint8Array): void => {
      values++;
      const block = unlessDamaged(() => new Block(table, bytes));
      if (block === undefined || end === undefined || block.compareLower(end) < 0) return;
      if (compareBytes(end, block.lower()) < 0) gaps.push({ first: end, last: block.lower(), isRow: false });
      for (let row = 0; row < block.count; row++) {
        let key = EMPTY;
        block.visitKey(row, { take: (from, start, to) => void (key = from.subarray(start, to)) });
        const take = (from: Uint8Array, start: number, to: number): void => onRow(key, from.subarray(start, to));
        const isRead = unlessDamaged(() => (block.visitValue(row, { take }), true));
        if (isRead !== true) gaps.push({ first: key, last: key, isRow: true });
      }
      sum = (sum + block.summand) >>> 0;
      end = block.isLast ? undefined : block.upper();
    };
    const { faults } = runToEnd(auditCommit(this.#fd, this.#commit, { table, onValue }));
    const expected = this.#sums?.of(table);
    const wasNeverWritten = values === 0 && (expected === 0 || (expected === undefined && faults.length === 0));
    if (end !== undefined && !wasNeverWritten) gaps.push({ first: end, last: undefined, isRow: false });
    return { gaps, isOutdated: gaps.length === 0 && expected !== undefined && expected !== sum };
  }
}

function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DamagedDataError)) throw error;
    return undefined;
  }
}
