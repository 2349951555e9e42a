/**
 * The step `force` of a start. The flag invalidates the other members' data, so it is refused while any of them
 * responds. It takes effect only once: left in a manifest, it would otherwise remove every member that joined since.
 *
 * Invariant: the member regains its vote only after the WAL has removed all other members. Otherwise a crash, followed
 * by a start without the flag, would let it vote in its old cluster without the log that it has lost.
 */
import type { LocalRecord } from '#adapters/backup/local-record.ts';
import { ifReadable } from '#core/base/read-failure.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import type { Member } from '#core/membership/member.ts';
import type { PeerCalls } from '#server/peers/peer-transport.ts';
import { membersIn } from '#server/raft/members-in-log.ts';
import { forceNewCluster, membersAfter } from '#server/raft/forced-cluster.ts';
import { rehearse } from '#server/raft/rehearsal.ts';
import { hasNeverHeldKey } from './empty-store.ts';
import { appendSynced, isNewlyRestored, type LogDeps, type OpenedLog } from './open-log.ts';
import { askPeers } from './waits.ts';

/** Requests to a member before it is considered gone. */
const ATTEMPTS = 3;

/** Appends the changes that remove all other members. `cluster` is the database's. */
export async function forceLog(deps: LogDeps, opened: OpenedLog, cluster: Cluster): Promise<OpenedLog> {
  const { directory, config, applied, signal } = deps;
  const { memberId: self, log } = opened;
  // A member that is only bootstrapping, or has received nothing since it joined, has no cluster to leave.
  const isBlank = applied.index === 0 && opened.entries.length === 0 && opened.hardState.term === 0;
  if (isBlank || opened.isBootstrap === true) return opened;
  // This may include removed members, which no longer respond.
  await refuseRunning(
    deps,
    [...cluster.members(), ...membersIn(opened.entries)].filter(({ id }) => id !== self),
  );
  const peerURLs = config.initialAdvertisePeerUrls.map(({ text }) => text);
  const { index: appliedIndex, confState } = applied;
  const { entries, changes, hardState } = forceNewCluster({ ...opened, self, peerURLs, appliedIndex, confState });
  refuseUnlessVoter(deps, self, cluster, entries);
  directory.keepHistory();
  await appendSynced(log, { hardState, entries: changes }, signal);
  directory.remove('rejoining');
  directory.remove('compared');
  return { ...opened, hardState, entries };
}

/** A log that leaves no voter cannot be applied, so neither a start nor a tool could read the directory again. */
function refuseUnlessVoter({ applied, config }: LogDeps, self: bigint, before: Cluster, log: readonly Entry[]): void {
  const unapplied = log.filter(({ index }) => index > applied.index);
  const { accepted, cluster } = rehearse(before, unapplied, config.learnersMax);
  if (membersAfter(applied.confState, accepted).voters.has(self)) return;
  const cause = cluster.isRemoved(self)
    ? 'the log removes this member, and its ID cannot be used again'
    : 'the log lacks this member, and rejects its addition: another member may have its peer URL';
  throw new Error(
    `--force-new-cluster: ${cause}: ` +
      'save its data with `quorate snapshot save FILE --data-dir DIR`, and restore that snapshot',
  );
}

async function refuseRunning({ network, signal }: LogDeps, others: readonly Member[]): Promise<void> {
  const asking = others.map((other) =>
    askPeers(network.calls(undefined), signal, (calls) => findRunning(calls, other)),
  );
  const running = (await Promise.all(asking)).find((other) => other !== undefined);
  if (running === undefined) return;
  const { name, id, peerURLs } = running;
  throw new Error(
    `--force-new-cluster: member ${name || id.toString(16)} at ${peerURLs.join()} still runs: ` +
      `stop all other members first, or start without the flag`,
  );
}

/** Creates or removes the marker. Call after each successful start. */
export function noteForced(
  { directory, config, applied, options: { logger } }: LogDeps,
  log: OpenedLog,
  revision: number,
): void {
  if (!config.forceNewCluster) return directory.remove('forced');
  if (directory.read('forced') === true) {
    return logger.warn('--force-new-cluster was carried out by an earlier start, and does nothing now: leave it out');
  }
  // A cluster without data, or one that began empty and has not reached the backup, may stand in for a lost one.
  const unapplied = log.entries.filter(({ index }) => index > applied.index);
  const record = ifReadable(() => directory.read('backupHistory'));
  const isStranger = hasNeverHeldKey(revision, unapplied) || (record?.began === 'empty' && record.id === undefined);
  // Before the marker, so that a crash in between repeats both.
  if (!isStranger) directory.chooseOverBackup(formerIdsOf(record, log));
  directory.write('forced', true);
}

/** undefined if a restore or an earlier choice has yet to replace the open history, which may be unrelated. */
function formerIdsOf(record: LocalRecord | undefined, log: OpenedLog): readonly string[] | undefined {
  // A restore from a snapshot file leaves no marker.
  if (record === undefined && isNewlyRestored(log)) return undefined;
  if (record?.id !== undefined) return [...(record.formerIds ?? []), record.id];
  return record?.began === 'restored' || record?.began === 'chosen' ? record.formerIds : [];
}

/**
 * Returns `other` if it is still running. The response must list it, because another cluster may use its URLs by now.
 * The request is retried, because a busy member may miss one and all of its data is at stake.
 */
async function findRunning(calls: PeerCalls, other: Member): Promise<Member | undefined> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const known = await calls.members(other.peerURLs).catch(() => undefined);
    if (known !== undefined) return known.members.some(({ id }) => id === other.id) ? other : undefined;
  }
  return undefined;
}
