/**
 * Keeps members that have all lost their disks from bootstrapping an empty cluster beside their backup. Clients would see
 * an empty store. If the backup cannot be read, the empty cluster begins a history beside the earlier one, and replaces nothing.
 */
import type { Generation } from '#adapters/backup/catalog.ts';
import { holdsData, readHistories, stateText } from '#adapters/backup/histories.ts';
import { hasClusterTag } from '#adapters/backup/lineage.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { PlannedCluster } from '../bootstrap/planned-cluster.ts';
import type { Logger } from '#core/ports/logger.ts';
import { listWithin } from './list-within.ts';

/** How long a silent backup delays a first start. */
const LIST_TIMEOUT_MS = 10_000;

/** The step `check-backup` of a start. Rejects if the backup at `url` holds data of this cluster, unless that is running. */
export async function checkBackupUnused(
  { dataDir, url, logger }: { readonly dataDir: string; readonly url: string; readonly logger: Logger },
  cluster: PlannedCluster,
  signal?: AbortSignal,
): Promise<void> {
  const generations = await listWithin(url, LIST_TIMEOUT_MS, signal).catch((error: unknown): Generation[] => {
    signal?.throwIfAborted();
    logger.warn('cannot reach the backup: bootstrapping without checking whether it holds data of this cluster', {
      backup: redactUrl(url),
      error: messageOf(error),
    });
    return [];
  });
  const used = readHistories(generations).findLast(
    (history) => history.state !== 'dismissed' && holdsData(history) && hasClusterTag(history.newest, cluster.id),
  );
  // The peers are asked last. The other initial members may have started and written during the listing.
  if (used === undefined || (await cluster.isRunning())) return;
  const waysOut = [
    `generation ${used.newest.text} has this cluster's ID and ${stateText(used.end)}. Restore it with \`quorate restore\``,
    'to start an empty cluster, choose another --backup-to, or another --initial-cluster-token',
    ...(cluster.hasPeers
      ? ['if other members have their data, start them, and use --initial-cluster-state=existing']
      : []),
  ];
  throw usedBackupError(dataDir, url, waysOut.join('; '));
}

export function usedBackupError(dataDir: string, url: string, advice: string): Error {
  return new Error(`${dataDir} has no data, but the backup at ${redactUrl(url)} holds an earlier cluster: ${advice}`);
}
