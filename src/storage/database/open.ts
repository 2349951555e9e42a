/** Opens a database file of format 2. */
import type { StoredBackend } from '../../mvcc/backend.ts';
import { openLmdbBackend, type LmdbBackendOptions } from '../lmdb/backend.ts';

export interface DatabaseOptions extends LmdbBackendOptions {
  /** Index rows go directly to their tables, not through the journal. For a file that is being filled. */
  readonly noJournal?: boolean;
}

/** Creates the file if there is none. Throws an Error that names the path if it is damaged or not a database. */
export function openDatabase(options: DatabaseOptions): StoredBackend {
  return openLmdbBackend(options);
}
