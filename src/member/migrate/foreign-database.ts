/**
 * Refuses a database that was copied to member/snap/db, as operators do to restore a snapshot. The member would
 * otherwise serve its own data, and report itself healthy.
 */
import { join } from 'node:path';
import type { FileSystem } from '#core/ports/file-system.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { DatabaseError, DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { isGuard } from '#adapters/storage/bbolt/guard.ts';
import { ETCD_DATABASE_FILE, TO_ETCD_MARKER } from '#adapters/storage/database-files.ts';
import { WalError } from '#adapters/storage/wal/errors.ts';
import { readWal } from '#adapters/storage/wal/recovery.ts';
import { appliedIndexOf, appliedTermOf } from './applied-index.ts';
import { isLeftEmpty } from './etcd-aside.ts';

export const RESTORE_ADVICE =
  'To serve a snapshot or a copied database, restore it into an empty data directory with `quorate snapshot restore`';

interface Directory {
  readonly files: FileSystem;
  /** member/snap. */
  readonly databaseDir: string;
  readonly walDir: string;
}

/** For a directory with quorate's database, which has applied `appliedIndex`. undefined if the start can go on. */
export function whyForeign(directory: Directory, appliedIndex: number): string | undefined {
  const { files, databaseDir } = directory;
  const path = join(databaseDir, ETCD_DATABASE_FILE);
  if (!files.exists(path) || isGuard(files, path) || isLeftEmpty(files, path)) return undefined;
  if (followsWal(directory, path, appliedIndex)) return undefined;
  return (
    `${path} does not come from this member's WAL, and quorate has its own database beside it. ${RESTORE_ADVICE}. ` +
    "To serve this member's own data, move that file away, and put back any WAL file that was overwritten"
  );
}

/** Whether `to-etcd` has written the database, or etcd has run here since quorate. The WAL then holds all its writes. */
function followsWal({ files, databaseDir, walDir }: Directory, path: string, appliedIndex: number): boolean {
  const file = files.open(path, 'read');
  try {
    const reader = new DatabaseReader(file);
    const [index, term] = [appliedIndexOf(reader), appliedTermOf(reader)];
    if (index === appliedIndex) return files.exists(join(databaseDir, TO_ETCD_MARKER));
    if (index < appliedIndex || term <= BOOTSTRAP_TERM) return false;
    const { start } = readWal(files, walDir, index, { through: index, bytesMax: 0 });
    return start.index === index && start.term === term;
  } catch (error) {
    if (error instanceof DatabaseError || error instanceof WalError) return false;
    throw error;
  } finally {
    file.close();
  }
}
