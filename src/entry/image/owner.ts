/** Bitnami's image runs as user 1001, and could not read files that root has created. So root becomes the data's owner. */
import { chownSync, mkdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { MEMBER_DIR } from '#member/bootstrap/directory/data-directory.ts';

const BITNAMI_UID = 1001;
/** With the user of quorate's default image. */
const IMAGE_UIDS: readonly number[] = [BITNAMI_UID, 65532];

/** Returns whether the user has changed. Under etcd's layout root stays, because it may need root's certificates. */
export function becomeOwner(dataDir: string, isBitnami: boolean): boolean {
  if (process.geteuid?.() !== 0) return false;
  const data = statSync(join(dataDir, MEMBER_DIR), { throwIfNoEntry: false });
  if (data === undefined && !(isBitnami && resolve(dataDir).startsWith('/bitnami/') && createForBitnami(dataDir)))
    return false;
  const { uid, gid } = data ?? statSync(dataDir);
  if (uid === 0 || !(isBitnami || IMAGE_UIDS.includes(uid))) return false;
  try {
    // Mounted secrets are often readable only through the present groups.
    process.setgroups?.(process.getgroups?.() ?? []);
    process.setgid?.(gid);
    process.setuid?.(uid);
  } catch (error) {
    const cause = `the data in ${dataDir} belongs to user ${uid}, which root cannot become (${messageOf(error)})`;
    throw new Error(`${cause}: run the container as that user`, { cause: error });
  }
  return true;
}

/** A directory that belongs to another user than root keeps its owner. */
function createForBitnami(dataDir: string): boolean {
  try {
    mkdirSync(join(dataDir, '..'), { recursive: true });
    mkdirSync(dataDir, { recursive: true, mode: 0o700 });
    if (statSync(dataDir).uid === 0) chownSync(dataDir, BITNAMI_UID, -1);
    return true;
  } catch {
    // There is no data whose owner matters. The server reports a directory that it cannot use.
    return false;
  }
}
