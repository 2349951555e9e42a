import { expect, test } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import { newMessage } from '#core/raft/messages.ts';
import { StallFailover, type StallFailoverDeps } from '#server/disk/stall-failover.ts';
import { ClusterRig, ELECTION_MS } from '../support/node-rig.ts';

/** Stalls the leader, and returns the leader after some election timeouts. */
async function leaderAfterStall(cluster: ClusterRig, connected: readonly bigint[]): Promise<bigint> {
  const { server, activeSince, node } = cluster.member(1);
  for (const id of connected) activeSince.set(id, 0);
  let onChange = (): void => {};
  const failover = new StallFailover({
    ...server,
    core: { isUnavailable: true, pause: server.core.pause.bind(server.core) },
    disk: { onChange: (run: () => void) => (onChange = run), hasStalled: () => true, timeoutMs: 3000 },
    raft: { setDiskHealth: () => {} },
    proposals: { expire: () => {} },
  } as unknown as StallFailoverDeps);
  onChange();
  await cluster.advance(3 * ELECTION_MS);
  failover.stop();
  return node.leader;
}

test('a stalled leader transfers its leadership', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  expect(await leaderAfterStall(cluster, [2n, 3n])).toBe(2n);
});

test('it tries the next voter if a transfer fails', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  cluster.cutOff.add(2n);
  expect(await leaderAfterStall(cluster, [2n, 3n])).toBe(3n);
});

test.each(['is disconnected', 'has a slow disk'])('it keeps leading if one of its two followers %s', async (fault) => {
  const cluster = new ClusterRig(3);
  cluster.member(3).log.isSlow = fault === 'has a slow disk';
  await cluster.elect(1);
  expect(await leaderAfterStall(cluster, fault === 'is disconnected' ? [2n] : [2n, 3n])).toBe(1n);
});

test.each([
  ['keeps responding while the quorum needs it', 5, false, 3],
  ['stops responding once the leader commits without it', 6, false, 1],
  ['stops responding once it cannot apply', 5, true, 1],
])('a stalled follower %s', (_, committed, isApplyBlocked, sent) => {
  const failover = new StallFailover({
    disk: { onChange: () => {}, isStalled: true, hasStalled: () => true },
    raft: { committed, durableIndex: 5 },
    isApplyBlocked: () => isApplyBlocked,
  } as unknown as StallFailoverDeps);
  const types = [MessageType.MsgProp, MessageType.MsgAppResp, MessageType.MsgHeartbeatResp];
  const messages = types.map((type) => newMessage(type, 2n));
  expect(failover.sendable(messages)).toEqual(messages.slice(0, sent));
});
