/** Which member is elected after the leader's process exits, and how soon. */
import { expect, test } from 'vitest';
import { ClusterRig, ELECTION_MS } from '../support/node-rig.ts';

function leaders(cluster: ClusterRig, alive: readonly number[]): bigint[] {
  return alive.map((id) => cluster.member(id).node.leader);
}

/** Elects member `id`, ends its process, and reports the exit to the members in `notified`. */
async function killLeader(cluster: ClusterRig, id: number, notified: readonly number[]): Promise<void> {
  await cluster.elect(id);
  cluster.cutOff.add(BigInt(id));
  cluster.paused.add(BigInt(id));
  for (const other of notified) cluster.member(other).node.reportGone(BigInt(id));
}

test.each([true, false])(
  "after the leader's process exits, the member with the lowest ID is elected within 100 ms, with --pre-vote=%s",
  async (preVote) => {
    const cluster = new ClusterRig(3, { preVote });
    await killLeader(cluster, 2, [1, 3]);
    expect(leaders(cluster, [1, 3])).toEqual([0n, 0n]);
    await cluster.advance(100);
    expect(leaders(cluster, [1, 3])).toEqual([1n, 1n]);
    expect(ELECTION_MS).toBeGreaterThan(500);
  },
);

test("after the leader's process exits, the member with the next lowest ID is elected within 250 ms if the lowest is unreachable", async () => {
  const cluster = new ClusterRig(5);
  await killLeader(cluster, 5, [2, 3, 4]);
  cluster.cutOff.add(1n);
  await cluster.advance(250);
  expect(leaders(cluster, [2, 3, 4])).toEqual([2n, 2n, 2n]);
});

test("if the first candidate campaigns before its peer notices the leader's exit, that peer is elected within 250 ms of noticing", async () => {
  const cluster = new ClusterRig(3);
  await killLeader(cluster, 3, [1]);
  await cluster.advance(60);
  // Its request for a pre-vote was ignored.
  expect(cluster.member(2).node.leader).toBe(3n);
  cluster.member(2).node.reportGone(3n);
  await cluster.advance(250);
  expect(leaders(cluster, [1, 2])).toEqual([2n, 2n]);
});

test.each([40, 130, 300])(
  "the only member with a complete log is still elected quickly if its peer notices the leader's exit %d ms later",
  async (lateMs) => {
    const cluster = new ClusterRig(3);
    await cluster.elect(3);
    cluster.cutOff.add(2n);
    cluster.member(3).raft.propose([new Uint8Array(0)]);
    await cluster.advance(150);
    cluster.cutOff.clear();
    cluster.cutOff.add(3n);
    cluster.member(1).node.reportGone(3n);
    await cluster.advance(lateMs);
    cluster.member(2).node.reportGone(3n);
    await cluster.advance(280);
    expect(leaders(cluster, [1, 2])).toEqual([1n, 1n]);
  },
);

test.each([true, false])(
  "a false report of the leader's exit changes neither leader nor term, with --pre-vote=%s",
  async (preVote) => {
    const cluster = new ClusterRig(3, { preVote });
    await cluster.elect(3);
    // The report arrives between two heartbeats.
    await cluster.advance(30);
    const { term } = cluster.member(3).node;
    cluster.member(1).node.reportGone(3n);
    await cluster.advance(ELECTION_MS);
    expect(leaders(cluster, [1, 2, 3])).toEqual([3n, 3n, 3n]);
    expect(cluster.member(3).node.term).toBe(term);
  },
);

test('the leader is unchanged by a report that a follower has exited, or by a report to the leader of its own exit', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(3);
  cluster.member(1).node.reportGone(2n);
  cluster.member(3).node.reportGone(3n);
  expect(leaders(cluster, [1, 2, 3])).toEqual([3n, 3n, 3n]);
});
