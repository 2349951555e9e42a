/** The real checks of blocks, indexes and the WAL, over a simulated machine. It has no LMDB pages to check. */
import { importHere, type ImportDatabase } from '#member/migrate/import-database.ts';
import type { BackendView, StoredBackend } from '#core/mvcc/backend.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { runToEnd } from '#core/ports/job.ts';
import type { Finding } from '#core/ports/verifier.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import { fillTables } from '#adapters/storage/bbolt/fill-database.ts';
import { VerifiedRows } from '#adapters/storage/database/source-rows.ts';
import { findingOf, verifyTables } from '#adapters/storage/database/verify.ts';
import { scrubWal } from '#adapters/storage/wal/scrub.ts';
import { MemoryBackend } from '../../support/memory-backend.ts';
import { DATABASE_PATH } from './damage.ts';
import type { SimDatabase } from './sim-database.ts';

export interface SimFiles {
  readonly files: FileSystem;
  readonly database: SimDatabase;
  /** Calls `run` a little later, unless the process has died. */
  readonly later: (run: () => void) => void;
}

function viewOf({ files, database }: SimFiles, path: string): BackendView {
  return (database.contentOf(files, path) ?? new MemoryBackend()).afterCrash().view();
}

export function simVerifier(machine: SimFiles): Verifier {
  const verify = (path: string): Finding | undefined => {
    try {
      return runToEnd(verifyTables(viewOf(machine, path)));
    } catch (error) {
      return findingOf(error, false);
    }
  };
  return {
    restoreMetaPage: () => false,
    verifyFile: (path) => Promise.resolve(verify(path)),
    begin: (_backend, { wal }) => {
      const finding = verify(DATABASE_PATH) ?? (wal && runToEnd(scrubWal({ ...wal, fs: machine.files })));
      const { promise, resolve, reject } = Promise.withResolvers<Finding | undefined>();
      machine.later(() => resolve(finding));
      return { result: promise, cancel: () => reject(new Error('cancelled')) };
    },
  };
}

/** As importHere, and reads a source of format 2 from memory. */
export function simImport(machine: SimFiles, open: (path: string) => StoredBackend): ImportDatabase {
  return async (options) => {
    if (options.format !== 2) return importHere(machine.files, open)(options);
    const target = open(options.target);
    await fillTables(new VerifiedRows(viewOf(machine, options.source), 1), target).finally(() => target.close());
  };
}
