/** What the drill reads from the running cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import { lastRestorePoint } from '#adapters/backup/catalog.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { findTarget, RivalHistories, TargetError, type Target } from '#adapters/backup/target.ts';
import type { Reference } from '../../doctor/drill.ts';
import type { HashKVResponse } from '#core/gen/rpc.ts';
import { observe } from '../doctor/prober.ts';
import type { LiveCluster } from '../undo/live-cluster.ts';

const POLL_MS = 500;

/** Waits at most `waitMs` for the backup to reach a revision. This distinguishes lag from idleness without clocks. */
export async function awaitRevision(
  store: ObjectStore,
  target: Target,
  revision: number,
  waitMs: number,
): Promise<void> {
  for (const deadlineMs = performance.now() + waitMs; performance.now() < deadlineMs; await sleep(POLL_MS)) {
    const generations = await listBackup({ store, signal: new AbortController().signal });
    try {
      if ((lastRestorePoint(findTarget(generations, target).generation)?.revision ?? 0) >= revision) return;
    } catch (error) {
      // A cluster that has just started may still be writing its first snapshot.
      if (!(error instanceof TargetError) || error instanceof RivalHistories) throw error;
    }
  }
}

export async function readReference(cluster: LiveCluster, backupRevision: number): Promise<Reference> {
  const revision = await cluster.currentRevision();
  const hash = await observe(hashAt(cluster, backupRevision, revision === backupRevision));
  return { revision, hash, memberIds: await cluster.memberIds() };
}

/** For the revision of a compaction, a member returns a hash from before it. Revision 0 avoids that on an idle cluster. */
async function hashAt(cluster: LiveCluster, revision: number, isCurrent: boolean): Promise<HashKVResponse> {
  const current = isCurrent ? await cluster.hashKv(0) : undefined;
  if (current !== undefined && (current.hashRevision || current.header?.revision) === revision) return current;
  return cluster.hashKv(revision);
}
