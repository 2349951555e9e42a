/** A lease never expires early across leader changes, even if a deposed leader does not know that it was replaced. */
import { describe, expect, test, vi } from 'vitest';
import { etcdError } from '#core/base/etcd-error.ts';
import { SELF } from '#server/callers/caller.ts';
import { LeaseExpirer } from '#server/background/lease-expirer.ts';
import { ClusterRig, ELECTION_MS } from '../support/node-rig.ts';

const LEASE = 77n;
const TTL_SECONDS = 5;

/** Three members led by 1, with one lease. */
async function withLease(): Promise<ClusterRig> {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  const granted = cluster.member(1).leases.grant(SELF, { ID: LEASE, TTL: TTL_SECONDS });
  await cluster.advance(100);
  expect((await granted).TTL).toBe(TTL_SECONDS);
  await cluster.advance(200);
  return cluster;
}

/** Pauses member 1 until member 2 leads. Returns the duration of the pause. */
async function replaceLeader(cluster: ClusterRig): Promise<number> {
  cluster.paused.add(1n);
  await cluster.advance(ELECTION_MS + 100);
  await cluster.elect(2);
  return ELECTION_MS + 400;
}

describe('a leader that was paused while another was elected', () => {
  test('does not revoke a lease that expired by its own clock but was renewed on the new leader', async () => {
    const cluster = await withLease();
    const old = cluster.member(1);
    const expirer = new LeaseExpirer(old.server);
    expirer.start();
    let pausedMs = await replaceLeader(cluster);
    for (; pausedMs < 2 * TTL_SECONDS * 1000; pausedMs += 1000) {
      const renewed = cluster.member(2).leases.keepAlive(SELF, LEASE);
      await cluster.advance(1000);
      expect((await renewed).TTL).toBe(TTL_SECONDS);
    }
    // Its timers fire first, and then it hears from the new leader.
    cluster.wake(1, pausedMs, 'kept');
    await cluster.advance(1000);
    expirer.stop();
    expect(old.node.leader).toBe(2n);
    expect(cluster.member(2).lessor.has(LEASE)).toBe(true);
    expect(cluster.member(2).kinds()).toEqual(['leaseGrant']);
  });

  test('does not acknowledge a lease renewal when it resumes while still cut off', async () => {
    const cluster = await withLease();
    const pausedMs = await replaceLeader(cluster);
    cluster.wake(1, pausedMs, 'lost');
    cluster.cutOff.add(1n);
    let hasResponded = false;
    const renewal = Promise.resolve(cluster.member(1).leases.keepAlive(SELF, LEASE));
    renewal.then(
      () => (hasResponded = true),
      () => {},
    );
    await cluster.advance(ELECTION_MS);
    expect(hasResponded).toBe(false);
    cluster.member(1).core.stop();
    cluster.member(1).node.stop();
    await cluster.advance(200);
    await expect(renewal).rejects.toThrow('etcdserver: server stopped');
  });
});

describe('a renewal at a follower', () => {
  /** Lets member 3 call its peers, also those that Raft's messages do not reach. Returns whom it asked to renew. */
  function connectCalls(cluster: ClusterRig): number[] {
    const asked: number[] = [];
    const { calls } = cluster.member(3);
    calls.renewLease = ([url], ID, term) => {
      asked.push(Number(url));
      return cluster.member(Number(url)).leases.renewAsLeader(ID, term);
    };
    calls.leaseTimeToLive = async ([url], request) => {
      const found = await cluster.member(Number(url)).leases.timeToLiveAsLeader(request);
      if (found === undefined) throw etcdError('LeaseNotFound');
      return { header: undefined, ID: request.ID, ...found };
    };
    return asked;
  }

  function keepAlive(cluster: ClusterRig): { TTL?: number | undefined } {
    const response = {};
    void Promise.resolve(cluster.member(3).leases.keepAlive(SELF, LEASE)).then((got) => Object.assign(response, got));
    return response;
  }

  test('is renewed by the leader at once, but only in the term that the follower confirms', async () => {
    const cluster = await withLease();
    const { leases, lessor, node } = cluster.member(1);
    expect(await leases.renewAsLeader(LEASE, node.term)).toBe(TTL_SECONDS);
    const ofAnotherTerm = leases.renewAsLeader(LEASE, node.term + 1);
    expect([node.pendingReads, lessor.totals.renewed]).toEqual([1, 1]);
    await cluster.advance(50);
    expect(await ofAnotherTerm).toBe(TTL_SECONDS);
  });

  test('is not acknowledged on the word of a deposed leader, and is repeated at its successor', async () => {
    const cluster = await withLease();
    const asked = connectCalls(cluster);
    cluster.cutOff.add(1n);
    const response = keepAlive(cluster);
    await cluster.advance(ELECTION_MS / 2);
    expect([cluster.member(1).lessor.totals.renewed, response.TTL]).toEqual([1, undefined]);
    cluster.member(3).raft.forgetLeader();
    await cluster.elect(2);
    expect([asked, response.TTL]).toEqual([[1, 2], TTL_SECONDS]);
  });

  test('reports a lease as gone whose revocation the follower has applied before the leader', async () => {
    const cluster = await withLease();
    connectCalls(cluster);
    const leader = cluster.member(1);
    leader.isBlocked = true;
    const revoked = cluster.member(3).leases.revoke(SELF, { ID: LEASE });
    await cluster.advance(100);
    await revoked;
    const response = keepAlive(cluster);
    await cluster.advance(100);
    leader.isBlocked = false;
    leader.applyLoop.resume();
    await cluster.advance(100);
    expect(response.TTL).toBe(0);
  });

  test('does not wait for a follower that has yet to apply the grant', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    connectCalls(cluster);
    cluster.member(3).isBlocked = true;
    void cluster.member(1).leases.grant(SELF, { ID: LEASE, TTL: TTL_SECONDS });
    await cluster.advance(100);
    const response = keepAlive(cluster);
    await cluster.advance(100);
    expect(response.TTL).toBe(TTL_SECONDS);
  });

  test('is repeated if its confirmation is late, because the client counts the TTL from the response', async () => {
    const cluster = await withLease();
    connectCalls(cluster);
    const { lessor, clock } = cluster.member(1);
    const lostRequests = vi.spyOn(cluster.member(3).raft, 'readIndex').mockReturnValue(true);
    const response = keepAlive(cluster);
    await cluster.advance(3000);
    lostRequests.mockRestore();
    await cluster.advance(600);
    expect(response.TTL).toBe(TTL_SECONDS);
    expect(lessor.timeToLive(LEASE, clock.monotonicMs())?.remainingSeconds).toBe(TTL_SECONDS - 1);
  });

  test('is repeated if the leader is late to report a lease that the follower lacks', async () => {
    const cluster = await withLease();
    connectCalls(cluster);
    const leader = cluster.member(1);
    cluster.member(3).lessor.end(LEASE);
    leader.isBlocked = true;
    void leader.leases.grant(SELF, { ID: LEASE + 1n, TTL: TTL_SECONDS });
    await cluster.advance(100);
    const response = keepAlive(cluster);
    await cluster.advance(3000);
    leader.isBlocked = false;
    leader.applyLoop.resume();
    await cluster.advance(100);
    expect(response.TTL).toBe(TTL_SECONDS);
    expect(leader.lessor.timeToLive(LEASE, leader.clock.monotonicMs())?.remainingSeconds).toBe(TTL_SECONDS - 1);
  });

  test('waits for one confirmation, however often it is retried', async () => {
    const cluster = await withLease();
    cluster.member(3).calls.renewLease = () => Promise.reject(new Error('connection refused'));
    cluster.cutOff.add(1n);
    keepAlive(cluster);
    await cluster.advance(ELECTION_MS / 2);
    expect(cluster.member(3).node.pendingReads).toBe(1);
  });
});

test('a renewal that must clear a lease checkpoint during a leadership transfer fails with "not leader", and commits nothing', async () => {
  const cluster = await withLease();
  const old = cluster.member(1);
  old.lessor.checkpoint(LEASE, 1);
  cluster.paused.add(2n);
  old.node.transferLeader(2n);
  const outcome = old.leases.renewAsLeader(LEASE).catch(String);
  await cluster.advance(200);
  cluster.wake(2, 200, 'kept');
  await cluster.advance(300);
  expect(await outcome).toContain('not leader');
  expect([old.node.leader, cluster.member(2).kinds()]).toEqual([2n, ['leaseGrant']]);
});

test('4,000 leases that expire together are revoked in 4 round trips', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  const { lessor, clock, server } = cluster.member(1);
  for (let id = 1n; id <= 4000n; id++) lessor.grant(id, 2, clock.monotonicMs());
  await cluster.advance(1600);
  const expirer = new LeaseExpirer(server);
  expirer.start();
  // The first check is after 500 ms, and a round takes up to 60 ms here.
  await cluster.advance(500 + 4 * 60);
  expirer.stop();
  expect(lessor.size).toBe(0);
});

test('the current leader renews a lease within one heartbeat round', async () => {
  const cluster = await withLease();
  const renewed = cluster.member(1).leases.keepAlive(SELF, LEASE);
  await cluster.advance(50);
  expect((await renewed).TTL).toBe(TTL_SECONDS);
});

test.each([
  ['does not wait for unapplied entries', true],
  ['waits for unapplied entries without the feature gate FastLeaseKeepAlive', false],
])('a renewal %s', async (_, isFast) => {
  const cluster = await withLease();
  const leader = cluster.member(1);
  leader.gates.hasFastKeepAlive = isFast;
  leader.isBlocked = true;
  const other = leader.leases.grant(SELF, { ID: 78n, TTL: TTL_SECONDS });
  await cluster.advance(100);
  let hasResponded = false;
  const renewed = leader.leases.keepAlive(SELF, LEASE);
  void Promise.resolve(renewed).then(() => {
    hasResponded = true;
  });
  await cluster.advance(100);
  expect(hasResponded).toBe(isFast);
  leader.isBlocked = false;
  leader.applyLoop.resume();
  await cluster.advance(100);
  expect((await renewed).TTL).toBe(TTL_SECONDS);
  expect((await other).TTL).toBe(TTL_SECONDS);
});

test('a single-member cluster renews a lease synchronously', async () => {
  const cluster = new ClusterRig(1);
  await cluster.elect(1);
  const granted = cluster.member(1).leases.grant(SELF, { ID: LEASE, TTL: TTL_SECONDS });
  await cluster.advance(100);
  await granted;
  expect(cluster.member(1).leases.keepAlive(SELF, LEASE)).toMatchObject({ TTL: TTL_SECONDS });
});

test('a lease that is not renewed is revoked exactly once', async () => {
  const cluster = await withLease();
  const expirers = cluster.members.map(({ server }) => new LeaseExpirer(server));
  for (const expirer of expirers) expirer.start();
  await cluster.advance((TTL_SECONDS + 2) * 1000);
  for (const expirer of expirers) expirer.stop();
  for (const member of cluster.members) expect(member.kinds()).toEqual(['leaseGrant', 'leaseRevoke']);
});
