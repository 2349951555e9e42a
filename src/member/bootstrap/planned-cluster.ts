/** The cluster that a member without data is about to bootstrap. */
import type { Member } from '#core/membership/member.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import type { PeerMembers, PeerNetwork } from '#server/peers/peer-transport.ts';
import { BOOTSTRAP_TERM, bootstrap } from '#server/raft/bootstrap.ts';
import type { InitialCluster } from './initial-members.ts';
import { askPeers } from './waits.ts';

export interface PlannedCluster {
  readonly id: bigint;
  readonly hasPeers: boolean;
  /** Whether a peer shows that a cluster with this ID has had a leader. */
  isRunning(): Promise<boolean>;
}

export function plannedCluster(
  { members: initial, token }: InitialCluster,
  name: string,
  network: PeerNetwork,
  signal: AbortSignal,
): PlannedCluster {
  const { self, members, clusterId } = bootstrap(sha1, initial, token, name);
  const others = members.filter(({ id }) => id !== self.id);
  const isRunning = async (): Promise<boolean> => {
    const calls = network.calls(undefined);
    const confirm = async ({ peerURLs }: Member): Promise<true> => {
      const response = await calls.members(peerURLs);
      if (response.clusterId === clusterId && hasBeenLed(response)) return true;
      throw new Error('the peer knows of no such cluster');
    };
    // The first confirmation decides, so a peer that is down does not delay the start.
    return askPeers(calls, signal, () => Promise.any(others.map(confirm)).catch(() => false));
  };
  return { id: clusterId, hasPeers: others.length > 0, isRunning };
}

/** etcd members report no progress, but client URLs are published through a leader. */
function hasBeenLed({ members, progress }: PeerMembers): boolean {
  return (progress?.logTerm ?? 0) > BOOTSTRAP_TERM || members.some(({ clientURLs }) => clientURLs.length > 0);
}
