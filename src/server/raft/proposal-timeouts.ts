/** Chooses the timeout error for a proposal from its likely cause (etcd-behaviour §2.14). */
import { etcdError, type EtcdError } from '#core/base/etcd-error.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { RaftNode } from './raft-node.ts';

export interface ProposalTimeoutsDeps {
  readonly memberId: bigint;
  readonly electionMs: number;
  readonly cluster: Cluster;
  readonly transport: PeerTransport;
  readonly node: RaftNode;
}

export class ProposalTimeouts {
  readonly #deps: ProposalTimeoutsDeps;

  constructor(deps: ProposalTimeoutsDeps) {
    this.#deps = deps;
  }

  /** `startMs` is the monotonic time at which the proposal was made. */
  errorFor(startMs: number): EtcdError {
    const { electionMs, memberId, cluster, node } = this.#deps;
    const { leader, leaderSinceMs } = node;
    // The proposal may have been lost with the previous leader.
    if (startMs > leaderSinceMs - 2 * electionMs && startMs < leaderSinceMs) return etcdError('TimeoutDueToLeaderFail');
    if (leader === 0n) return etcdError('Timeout');
    if (leader !== memberId) {
      return etcdError(this.#connectedSince(leader, startMs) ? 'Timeout' : 'TimeoutDueToConnectionLost');
    }
    const voters = cluster.voters();
    const connected = voters.filter(({ id }) => this.#connectedSince(id, startMs)).length;
    return etcdError(connected > voters.length / 2 ? 'Timeout' : 'TimeoutDueToConnectionLost');
  }

  #connectedSince(id: bigint, startMs: number): boolean {
    const { memberId, transport } = this.#deps;
    return id === memberId || (transport.activeSince(id) ?? Infinity) <= startMs;
  }
}
