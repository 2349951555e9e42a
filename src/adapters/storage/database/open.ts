/** Opens a database file of format 2. */
import { messageOf } from '#core/base/thrown.ts';
import { openLmdbBackend, type LmdbBackendOptions } from '../lmdb/backend.ts';
import type { JournalLimits } from './commit-plan.ts';
import { Database } from './database.ts';

export interface DatabaseOptions extends LmdbBackendOptions {
  /** Index rows go directly to their tables, not through the journal. For a file that is being filled. */
  readonly noJournal?: boolean;
}

/** Bounds the journal's memory, and the time to read it at a start. There are at most two generations. */
const GENERATION_BYTES_MAX = 12 * 1024 ** 2;
/** The journal counts towards the quota, so it stays small beside the data. */
const GENERATION_SHARE = 1 / 64;
/** A smaller database has few index blocks, and gains little from a journal. */
const JOURNALED_BYTES_MIN = 16 * 1024 ** 2;
const CHECKPOINT_ROWS_MIN = 256;

function journalLimits(sizeInUseBytes: number): JournalLimits {
  const share = sizeInUseBytes < JOURNALED_BYTES_MIN ? 0 : GENERATION_SHARE;
  return {
    generationBytes: Math.min(sizeInUseBytes * share, GENERATION_BYTES_MAX),
    checkpointRowsMin: CHECKPOINT_ROWS_MIN,
  };
}

/** Creates the file if there is none. Throws an Error that names the path if it is damaged or not a database. */
export function openDatabase(options: DatabaseOptions): Database {
  const file = openLmdbBackend(options);
  try {
    return new Database(file, {
      // It changes if a peer's file replaces this one.
      get pageBytes(): number {
        return file.pageBytes;
      },
      journalLimits: options.noJournal === true ? () => journalLimits(0) : journalLimits,
    });
  } catch (error) {
    file.close();
    throw new Error(`cannot open the database file ${options.path}: ${messageOf(error)}`, { cause: error });
  }
}
