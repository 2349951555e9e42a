import { describe, expect, test } from 'vitest';
import { handOver, moveLeader } from '#server/api/leadership.ts';
import { ClusterRig, ELECTION_MS } from '../support/node-rig.ts';

async function outcomeOf(promise: Promise<void>, cluster: ClusterRig, withinMs: number): Promise<string> {
  let outcome = 'waiting';
  promise.then(
    () => (outcome = 'done'),
    (error: unknown) => (outcome = String(error)),
  );
  await cluster.advance(withinMs);
  return outcome;
}

describe('MoveLeader', () => {
  test('completes when the target has become leader', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    expect(await outcomeOf(moveLeader(cluster.member(1).server, 3n), cluster, 300)).toBe('done');
    expect(cluster.member(3).node.isLeader).toBe(true);
  });

  test('completes immediately if the target is the current leader', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    expect(await outcomeOf(moveLeader(cluster.member(1).server, 1n), cluster, 10)).toBe('done');
    expect(cluster.member(1).node.isLeader).toBe(true);
  });

  test('is rejected on a follower, and for an unknown target', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    await expect(moveLeader(cluster.member(2).server, 3n)).rejects.toThrow('etcdserver: not leader');
    await expect(moveLeader(cluster.member(1).server, 9n)).rejects.toThrow('etcdserver: bad leader transferee');
  });

  test('times out if the target is unreachable, and the leader keeps leading', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(3n);
    const outcome = await outcomeOf(moveLeader(cluster.member(1).server, 3n), cluster, ELECTION_MS + 200);
    expect(outcome).toBe('EtcdError: etcdserver: request timed out, leader transfer took too long');
    expect(cluster.member(1).node.isLeader).toBe(true);
  });
});

describe('leadership transfer before shutdown', () => {
  test('picks the voter that has been connected longest', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.member(1).activeSince.set(2n, 500).set(3n, 100);
    expect(await outcomeOf(handOver(cluster.member(1).server), cluster, 300)).toBe('done');
    expect(cluster.member(3).node.isLeader).toBe(true);
  });

  test('skips a voter that has not persisted the committed entries', async () => {
    const cluster = new ClusterRig(3);
    cluster.member(3).log.isSlow = true;
    await cluster.elect(1);
    cluster.member(1).activeSince.set(2n, 500).set(3n, 100);
    expect(await outcomeOf(handOver(cluster.member(1).server), cluster, 300)).toBe('done');
    expect(cluster.member(2).node.isLeader).toBe(true);
  });

  test('returns immediately on a follower, or if no peer is connected', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    await handOver(cluster.member(1).server);
    await handOver(cluster.member(2).server);
    expect(cluster.member(1).node.isLeader).toBe(true);
  });

  test('gives up after an election timeout if the target is unreachable', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(2n);
    cluster.member(1).activeSince.set(2n, 100);
    expect(await outcomeOf(handOver(cluster.member(1).server), cluster, ELECTION_MS + 200)).toBe('done');
  });
});
