/** Decides when a start verifies the member's files, and repairs them before they are opened. */
import { join } from 'node:path';
import { isReadFailure } from '#core/base/read-failure.ts';
import { isDamage } from '#core/base/damage.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { WalError } from '#adapters/storage/wal/errors.ts';
import { presentSegments } from '#adapters/storage/wal/recovery.ts';
import { Repair, type RepairDeps } from './repair.ts';
import type { RunMark } from './run-mark.ts';

/**
 * After one abnormal exit, a database up to this size is verified before the start, which takes a fraction of a second. A larger
 * one is scrubbed while the member serves, and delays the start only after a second exit before that scrub has ended.
 */
const QUICK_BYTES_MAX = 64 * 1024 ** 2;

export interface CheckedOpenDeps extends RepairDeps {
  readonly runMark: RunMark;
  /** The step is `repair`, not `check`. */
  readonly isDue: boolean;
  /** False if the operator has turned scrubbing off. */
  readonly checksAfterExits: boolean;
}

/** `open` must close what it has opened if it rejects. It is called again after a repair. */
export async function openChecked<T>(deps: CheckedOpenDeps, open: () => Promise<T>): Promise<T> {
  const { directory, record, runMark, isDue, logger } = deps;
  const { files, databaseDir, walDir } = directory;
  if (presentSegments(files, walDir).length === 0) {
    if (!files.exists(join(databaseDir, DATABASE_FILE))) record.dropPending();
    return open();
  }
  if (isDue || mayHaveDiedOfDamage(deps)) {
    logger.info('verifying the data before the start', {
      reason: record.pending?.fault ?? (isDue ? 'the database is missing' : 'an abnormal exit'),
    });
    await new Repair(deps).run(isDue ? 'all' : 'database');
    runMark.verified();
  }
  try {
    return await open();
  } catch (error) {
    if (isDue || !(isDamage(error) || isReadFailure(error) || error instanceof WalError)) throw error;
    const repair = new Repair(deps);
    await repair.run('all');
    if (!repair.hasChanged) throw error;
    return open();
  }
}

function mayHaveDiedOfDamage({ directory, runMark, checksAfterExits }: CheckedOpenDeps): boolean {
  const { files, databaseDir } = directory;
  const path = join(databaseDir, DATABASE_FILE);
  if (!checksAfterExits || runMark.abnormalExits === 0 || !files.exists(path)) return false;
  return runMark.abnormalExits > 1 || files.sizeOf(path) <= QUICK_BYTES_MAX;
}
