/** Reads the snapshot file or the data directory that a command's arguments name. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { MvccStore } from '#core/mvcc/store.ts';
import { withOfflineStore } from '#member/offline/offline-member.ts';
import { runWithPauses, type Work } from '#core/ports/job.ts';
import type { Output } from '../subcommands.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';
import { text, warnOfNoEffect, type Args } from './command-parts.ts';
import { directoryOf, pathOf } from './directory-options.ts';
import { withSnapshotStore } from './snapshot-store.ts';

/** The pauses let a signal end the command. */
const UNITS_PER_PAUSE = 10_000;

export function readStoredData<T>(args: Args, output: Output, work: (store: MvccStore) => Work<T>): Promise<T> {
  const read = (store: MvccStore): Promise<T> => runWithPauses(work(store), UNITS_PER_PAUSE, nextIteration);
  const path = pathOf(args);
  if (path === '') throw new Error('name a snapshot file or a data directory');
  if (text(args, 'data-dir') === '' && statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) {
    warnOfNoEffect(args, output, ['wal-dir'], 'on a snapshot file');
    return withSnapshotStore(path, 'Reading', read);
  }
  return withTemporaryDirectory('copy', (dir) =>
    withOfflineStore({ ...directoryOf(args), workDir: join(dir, 'copy'), committedOnly: false }, read),
  );
}
