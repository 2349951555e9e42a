/** Opens the source of a copy: the cluster, a continuous backup or a snapshot. */
import { lastRestorePoint, type Generation } from '#adapters/backup/catalog.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { findTarget, type Target } from '#adapters/backup/target.ts';
import { refuseFuture } from '#member/restore/restore-plan.ts';
import type { Source } from '../../copy/request.ts';
import type { BackupHistory } from '../undo/backup-history.ts';
import { listGenerations } from '../undo/generation.ts';
import { snapshotPath, withBackup, withCluster, withSnapshot, type CommandContext } from '../undo/sources.ts';
import type { StoreHistory } from '../undo/store-history.ts';

export interface OpenSource {
  readonly source: Source;
  readonly name: string;
  /** undefined: the newest state. */
  readonly revision: number | undefined;
}

export function withSource<T>(
  context: CommandContext,
  prefix: Uint8Array,
  target: Target,
  body: (open: OpenSource) => Promise<T>,
): Promise<T> {
  const { revision, timeMs } = target;
  if (!('from' in context.args)) {
    return withCluster(context, prefix, (cluster) =>
      body({ source: Object.assign(cluster, { isLive: true }), name: 'the cluster', revision }),
    );
  }
  const path = snapshotPath(context.args);
  if (path !== undefined) {
    return withSnapshot(path, (snapshot, name) =>
      body({ source: stored(snapshot, () => Promise.resolve(snapshot.span.last)), name, revision }),
    );
  }
  let opened: ObjectStore;
  const choose = async (store: ObjectStore): Promise<Generation> => {
    const generations = await listGenerations((opened = store));
    refuseFuture(generations, target, Date.now());
    return findTarget(generations, target).generation;
  };
  return withBackup(context, choose, async (backup, { text }) => {
    const newest = async (): Promise<number> => {
      const generation = (await listGenerations(opened)).find((each) => each.text === text);
      const end = generation && lastRestorePoint(generation);
      if (end === undefined) throw new Error(`generation ${text} has vanished from the backup`);
      return end.revision;
    };
    const chosen = timeMs === undefined ? revision : await backup.revisionAt(timeMs);
    return body({ source: stored(backup, newest), name: `backup generation ${text}`, revision: chosen });
  });
}

function stored(history: StoreHistory | BackupHistory, currentRevision: () => Promise<number>): Source {
  return {
    isLive: false,
    currentRevision,
    read: (...request) => history.read(...request),
    leaseTtl: (id) => Promise.resolve(history.leaseTtl(id)),
  };
}
