/**
 * Chooses the generation of a backup that belongs to a running cluster.
 *
 * Cluster IDs derive from member names and URLs, so different clusters often share one. A generation is therefore taken
 * without asking only if it is seen to reach the cluster's current Raft position.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { lastRestorePoint, type Generation } from '#adapters/backup/catalog.ts';
import { hasClusterTag } from '#adapters/backup/lineage.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { findTarget } from '#adapters/backup/target.ts';
import type { LiveCluster } from './live-cluster.ts';

/** Several times the default of --backup-interval. */
const CATCH_UP_MS = 5000;
const POLL_MS = 200;

/** Rejects if the backup is empty. */
export async function listGenerations(store: ObjectStore): Promise<Generation[]> {
  const generations = await listBackup({ store, signal: new AbortController().signal });
  if (generations.every(({ snapshots }) => snapshots.length === 0)) findTarget(generations, {});
  return generations;
}

export async function currentGeneration(store: ObjectStore, cluster: LiveCluster): Promise<Generation> {
  const earliest = { revision: await cluster.currentRevision(), index: (await cluster.status()).raftAppliedIndex };
  const deadlineMs = performance.now() + CATCH_UP_MS;
  for (;;) {
    const isLastPoll = performance.now() > deadlineMs;
    const generations = await listGenerations(store);
    const revision = await cluster.currentRevision();
    const { header, raftIndex, raftTerm } = await cluster.status();
    const current = generations.findLast((generation) => {
      const end = lastRestorePoint(generation);
      if (end === undefined || !hasClusterTag(generation, header?.clusterId ?? 0n) || end.term !== raftTerm)
        return false;
      return (
        earliest.index <= end.index &&
        end.index <= raftIndex &&
        earliest.revision <= end.revision &&
        end.revision <= revision
      );
    });
    if (current !== undefined) return current;
    if (isLastPoll) {
      throw new Error(
        `this cluster, at revision ${revision}, is not writing to this backup now, so the backup may be another cluster's: ` +
          `check the URL, or choose one of its generations: ${generations.map((each) => generationChoice(each)).join(', ')}`,
      );
    }
    await sleep(POLL_MS);
  }
}

export function namedGeneration(generations: readonly Generation[], name: string, flag = '--generation'): Generation {
  const named = generations.filter(({ text }) => text.startsWith(name));
  if (named.length === 1) return named[0] as Generation;
  throw new Error(
    `${flag} must name one generation of the backup: ${generations.map((each) => generationChoice(each, flag)).join(', ')}`,
  );
}

export function generationChoice(generation: Generation, flag = '--generation'): string {
  const { revision = 0, timeMs = 0 } = lastRestorePoint(generation) ?? {};
  return `${flag}=${generation.text} (up to revision ${revision} of ${new Date(timeMs).toISOString()})`;
}
