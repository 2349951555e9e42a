import { expect, test } from 'vitest';
import { etcdError, type EtcdErrorName } from '#core/base/etcd-error.ts';
import { ProposalTimeouts, type ProposalTimeoutsDeps } from '#server/raft/proposal-timeouts.ts';

const PROPOSED_MS = 10_000;

// The columns are the leader, the time of its election, and the times since which peers are connected.
test.each<[string, EtcdErrorName, bigint, number, Record<number, number>]>([
  ['an election followed it', 'TimeoutDueToLeaderFail', 2n, 11_999, { 2: 0 }],
  ['an election came two election timeouts later', 'Timeout', 2n, 12_000, { 2: 0 }],
  ['there is no leader', 'Timeout', 0n, 0, {}],
  ['the leader is disconnected', 'TimeoutDueToConnectionLost', 2n, 0, { 3: 0 }],
  ['the leader has reconnected since', 'TimeoutDueToConnectionLost', 2n, 0, { 2: 10_001 }],
  ['this member leads a connected quorum', 'Timeout', 1n, 0, { 2: 0, 3: 0 }],
  ['this member leads and reaches half of the voters', 'TimeoutDueToConnectionLost', 1n, 0, { 2: 0 }],
])('if %s, a proposal times out with %s', (_, name, leader, leaderSinceMs, connectedMs) => {
  const timeouts = new ProposalTimeouts({
    memberId: 1n,
    electionMs: 1000,
    cluster: { voters: () => [1n, 2n, 3n, 4n].map((id) => ({ id })) },
    transport: { activeSince: (id: bigint) => connectedMs[Number(id)] },
    node: { leader, leaderSinceMs },
  } as unknown as ProposalTimeoutsDeps);
  expect(timeouts.errorFor(PROPOSED_MS)).toEqual(etcdError(name));
});
