/** Reads all of one commit and checks it. The units of work are the bytes read. */
import { closeSync, openSync } from 'node:fs';
import { isReadFailure } from '#core/base/read-failure.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { messageOf } from '#core/base/thrown.ts';
import { INDEX_TABLES, TABLES, type BackendView } from '#core/mvcc/backend.ts';
import { RowSum, checkIndexes } from '#core/mvcc/index-check.ts';
import type { Work } from '#core/ports/job.ts';
import type { Finding } from '#core/ports/verifier.ts';
import { DatabaseError } from '../bbolt/database-error.ts';
import { VersionRow } from '../bbolt/version-row.ts';
import { readCheckedCommit } from '../lmdb/meta-pages.ts';
import { auditCommit, auditInOrder, type PageAudit } from '../lmdb/page-audit.ts';
import { PageView } from '../lmdb/reader/page-view.ts';
import { pagesOfFile, type StoredPages } from '../lmdb/shared-pages.ts';
import { BlockView } from './block-view.ts';
import { DatabaseView } from './database-view.ts';
import { readJournal, readSums } from './journal.ts';

/** Checks the tables and audits the pages of one commit. A finding in the tables takes precedence. */
type Passes = (file: PageView, pages: StoredPages) => Work<Finding | undefined>;

/** Verifies a data file that is not open, for a caller that waits for the result. */
export function* verifyFile(path: string): Work<Finding | undefined> {
  let fd: number | undefined;
  try {
    fd = openSync(path, 'r');
    return yield* verifyCommit(pagesOfFile(fd, readCheckedCommit(fd)), interleavedPasses);
  } catch (error) {
    return findingOf(error, false);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/** Verifies a commit of an open database in the background. Its pages must not change meanwhile. */
export function verifyPages(pages: StoredPages): Work<Finding | undefined> {
  return verifyCommit(pages, consecutivePasses);
}

function* verifyCommit(pages: StoredPages, passes: Passes): Work<Finding | undefined> {
  let file: PageView;
  try {
    file = new PageView(pages);
  } catch (error) {
    if (isReadFailure(error)) return findingOf(error, false);
    return findingOf(new DamagedDataError(undefined, `its list of tables is invalid: ${messageOf(error)}`), false);
  }
  try {
    return yield* passes(file, pages);
  } catch (error) {
    return findingOf(error, true);
  } finally {
    file.close();
  }
}

/** Reads the fewest bytes: the audit follows the tables' check, and skips the values. */
function* consecutivePasses(file: PageView, pages: StoredPages): Work<Finding | undefined> {
  const audit = auditCommit(pages.fd, pages);
  return (yield* verifyTables(file)) ?? auditFinding(yield* audit);
}

/** Takes the least time: the audit reads sequentially, and beside the tables' check. */
function* interleavedPasses(file: PageView, pages: StoredPages): Work<Finding | undefined> {
  const [finding, restOfAudit] = yield* alongside(verifyTables(file), auditInOrder(pages.fd, pages));
  return finding ?? auditFinding(yield* restOfAudit);
}

function auditFinding({ faults: [fault] }: PageAudit): Finding | undefined {
  return fault === undefined ? undefined : findingOf(new DamagedDataError(undefined, fault), true);
}

/**
 * Runs `first` to its end, and keeps `second` level with it. Two passes over a file that exceeds the page cache then read
 * it from the disk only once. Also returns the rest of `second`, which has its result or throws its error.
 */
function* alongside<A, B>(first: Work<A>, second: Work<B>): Work<[A, Work<B>]> {
  let outcome: (() => B) | undefined;
  const advance = (): number => {
    try {
      const step = second.next();
      if (step.done !== true) return step.value;
      outcome = () => step.value;
    } catch (error) {
      outcome = () => {
        throw error;
      };
    }
    return 0;
  };
  function* rest(): Work<B> {
    return outcome === undefined ? yield* second : outcome();
  }
  for (let leadBytes = 0; ;) {
    if (leadBytes > 0 && outcome === undefined) {
      const bytes = advance();
      leadBytes -= bytes;
      yield bytes;
      continue;
    }
    const step = first.next();
    if (step.done === true) return [step.value, rest()];
    leadBytes += step.value;
    yield step.value;
  }
}

/** Verifies the blocks and the journal in `file`, and the indexes against the revisions. Does not close `file`. */
export function* verifyTables(file: BackendView): Work<Finding | undefined> {
  let areRevisionsSound = false;
  try {
    const versions = yield* verifySourceTables(new BlockView(file, readSums(file)));
    areRevisionsSound = true;
    yield* checkIndexes(new DatabaseView(file, readJournal(file)), versions);
    return undefined;
  } catch (error) {
    return findingOf(error, areRevisionsSound);
  }
}

function* verifySourceTables(blocks: BlockView): Work<RowSum> {
  const versions = new RowSum();
  const row = new VersionRow();
  for (const table of TABLES.filter((each) => !INDEX_TABLES.has(each))) {
    const cursor = blocks.cursor(table);
    let readBytes = 0;
    const take = (bytes: Uint8Array, start: number, end: number): void => {
      readBytes = end - start;
      if (table !== 'rev') return;
      const value = bytes.subarray(start, end);
      row.readRow(cursor.key, value);
      versions.addVersion(value.subarray(row.keyStart, row.keyEnd), row, row.isTombstone);
    };
    for (let isRow = cursor.seek(EMPTY); isRow; isRow = cursor.next()) {
      cursor.visitValue({ take });
      yield readBytes;
    }
  }
  return versions;
}

/** Rethrows an error that is neither damage nor a read failure. */
export function findingOf(error: unknown, areRevisionsSound: boolean): Finding {
  if (isReadFailure(error)) {
    const fault = `the database is unreadable: ${messageOf(error)}`;
    return { file: 'database', fault, isUnreadable: true, areRevisionsSound };
  }
  if (!(error instanceof DamagedDataError || error instanceof DatabaseError)) throw error;
  return { file: 'database', fault: error.message, areRevisionsSound };
}
