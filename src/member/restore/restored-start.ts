/** Completes a restore at the first start on its data, whichever tool made it. */
import { removeRestoreWork } from './restore-work.ts';
import { removeOriginal } from '../migrate/etcd-aside.ts';
import { ALL } from '../bootstrap/directory/markers.ts';
import type { MemberState } from '../bootstrap/member-state.ts';
import { isNewlyRestored } from '../bootstrap/open-log.ts';

/**
 * Call on every start, with the directory locked and before the member campaigns. An operator's restore is recognised by its WAL, because
 * etcdutl writes no file of ours, and the first election erases that evidence.
 */
export async function completeRestore({ directory, isRestored, hardState }: MemberState): Promise<void> {
  removeRestoreWork(directory.dataDir);
  if (!isNewlyRestored({ isRestored, hardState })) return;
  if (directory.read('backupHistory') === undefined) directory.write('backupHistory', { began: 'restored' });
  const automatic = directory.read('automaticRestore');
  if (automatic === undefined) directory.write('superseded', ALL);
  else if (automatic.importCopy !== undefined) await removeOriginal(directory.dataDir, automatic.importCopy);
}
