/**
 * What a member does once its WAL has been deleted under it, and a restart would forget whatever it promises.
 *
 * It does not exit: the same clean-up may have hit every member, so its open files may be the last copy of the data.
 * It refuses writes (core.ts), and serves snapshots. With other voters, it also leaves Raft and sends its clients away.
 */
import type { Server } from '../core.ts';

export function withdrawOnDeletedWal({
  disk,
  node,
  proposals,
  logger,
}: Pick<Server, 'disk' | 'logger' | 'node' | 'proposals'>): void {
  const unsubscribe = disk.onChange(() => {
    if (!disk.isWalDeleted) return;
    unsubscribe();
    node.withdraw();
    // Their outcome is unknown, which etcd reports as a timeout.
    proposals.expire(Infinity);
    const advice = node.isSoleVoter
      ? 'do not stop it before `etcdctl snapshot save` has saved its data'
      : 'if the other members are healthy, replace it; otherwise save a snapshot first';
    logger.error(`the WAL of this member was deleted, so it refuses writes: ${advice}`);
  });
}
