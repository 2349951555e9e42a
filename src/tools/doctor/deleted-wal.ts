/** How the commands recognize a member whose WAL was deleted while it runs, and what they advise. */
import { walDeleted } from '#core/base/etcd-error.ts';

export const WAL_DELETED = 'its WAL was deleted, so it refuses writes';

export const SAVE_FIRST =
  'its open files may be the last copy of the data: do not stop it before `quorate snapshot save FILE` has saved them';

export const SEE_DELETED_WAL = 'see "The WAL was deleted" in docs/operations.md';

/** `errors` are those of a Status response. */
export function reportsDeletedWal(errors: readonly string[]): boolean {
  return errors.includes(walDeleted().message);
}
