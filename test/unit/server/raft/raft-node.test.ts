/** Proposals and reads while leaders come and go, as clients see it. */
import { describe, expect, test } from 'vitest';
import { received } from '#core/apply/proposal.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { ConfChangeType } from '#core/gen/raftpb.ts';
import { encodePutRequest, type PutRequest } from '#core/gen/rpc.ts';
import { type Caller, SELF } from '#server/callers/caller.ts';
import { ClusterRig, ELECTION_MS, type NodeRig, REQUEST_MS } from '../support/node-rig.ts';

function putRequest(key: string): PutRequest {
  return {
    key: utf8Encode(key),
    value: new Uint8Array(0),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
}

interface Outcome {
  text: string;
}

/** Proposes a put. The returned outcome is updated when the proposal settles. */
function put(member: NodeRig, key: string, caller: Caller = SELF): Outcome {
  const request = putRequest(key);
  const outcome = { text: 'waiting' };
  const done = member.core.propose(caller, received('put', encodePutRequest(request)));
  watch(done, outcome);
  return outcome;
}

function read(member: NodeRig): Outcome {
  const outcome = { text: 'waiting' };
  watch(member.core.linearizable() ?? Promise.resolve(), outcome);
  return outcome;
}

function watch(promise: Promise<unknown>, outcome: Outcome): void {
  promise.then(
    () => (outcome.text = 'ok'),
    (error: unknown) => (outcome.text = String(error)),
  );
}

function keysOf(member: NodeRig): string[] {
  return member.applied.flatMap((command) =>
    command.kind === 'put' ? [Buffer.from(command.request.key).toString('utf8')] : [],
  );
}

describe('proposals', () => {
  test('made on the leader or a follower are applied by every member in the same order', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    const outcomes = [1, 2, 3, 1, 2].map((id, at) => put(cluster.member(id), `k${at}`));
    await cluster.advance(300);
    expect(outcomes.map(({ text }) => text)).toEqual(['ok', 'ok', 'ok', 'ok', 'ok']);
    expect(keysOf(cluster.member(1)).sort()).toEqual(['k0', 'k1', 'k2', 'k3', 'k4']);
    for (const id of [2, 3]) expect(keysOf(cluster.member(id))).toEqual(keysOf(cluster.member(1)));
  });

  test('made without a leader wait for an election, and then succeed', async () => {
    const cluster = new ClusterRig(3);
    const outcome = put(cluster.member(2), 'early');
    await cluster.advance(200);
    expect(outcome.text).toBe('waiting');
    await cluster.elect(3);
    await cluster.advance(300);
    expect(outcome.text).toBe('ok');
  });

  test('time out without a quorum, and are not applied when the quorum returns', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(2n);
    cluster.cutOff.add(3n);
    // Long enough for the leader to step down, so that no leader can take the proposal.
    await cluster.advance(3 * ELECTION_MS);
    const outcome = put(cluster.member(1), 'late');
    await cluster.advance(REQUEST_MS + 200);
    expect(outcome.text).toBe('EtcdError: etcdserver: request timed out');
    cluster.cutOff.clear();
    await cluster.advance(5 * ELECTION_MS);
    for (const member of cluster.members) expect(keysOf(member)).toEqual([]);
  });

  test('of a leader that is cut off are repeated once it learns that its entries were replaced', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    const kept = put(cluster.member(1), 'kept');
    await cluster.advance(200);
    expect(kept.text).toBe('ok');
    cluster.cutOff.add(1n);
    const lost = put(cluster.member(1), 'lost');
    await cluster.advance(ELECTION_MS + 200);
    await cluster.elect(2);
    const after = put(cluster.member(2), 'after');
    await cluster.advance(300);
    expect([lost.text, after.text]).toEqual(['waiting', 'ok']);
    cluster.cutOff.clear();
    await cluster.advance(REQUEST_MS);
    expect(lost.text).toBe('ok');
    for (const member of cluster.members) expect(keysOf(member)).toEqual(['kept', 'after', 'lost']);
  });

  test('made on any member succeed during a leadership transfer', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.member(1).node.transferLeader(2n);
    const outcomes = [1, 2, 3].map((id) => put(cluster.member(id), `k${id}`));
    await cluster.advance(1000);
    expect(cluster.member(2).node.isLeader).toBe(true);
    expect(outcomes.map(({ text }) => text)).toEqual(['ok', 'ok', 'ok']);
  });

  test('are not acknowledged to the leader or the client until a follower has synced them to its WAL', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    for (const id of [2, 3]) cluster.member(id).log.isSlow = true;
    const outcome = put(cluster.member(1), 'k');
    await cluster.advance(500);
    expect(outcome.text).toBe('waiting');
    cluster.member(3).log.sync();
    await cluster.advance(100);
    expect(outcome.text).toBe('ok');
    expect(cluster.member(1).raft.status().progress.get(2n)?.match).toBe(1);
  });

  test.each([1, 2])(
    'made on member %d (1 is the leader) succeed before its own WAL is synced, if the other two have synced them',
    async (id) => {
      const cluster = new ClusterRig(3);
      await cluster.elect(1);
      const member = cluster.member(id);
      member.log.isSlow = true;
      const outcome = put(member, 'k');
      await cluster.advance(200);
      expect([outcome.text, member.raft.appliedIndex, member.raft.durableIndex]).toEqual(['ok', 2, 1]);
    },
  );

  test('fail with "server stopped" once the member stops, both pending and new ones', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(1n);
    const outcome = put(cluster.member(1), 'k');
    const waiting = read(cluster.member(1));
    cluster.member(1).core.stop();
    cluster.member(1).node.stop();
    await cluster.advance(100);
    expect([outcome.text, waiting.text]).toEqual([
      'EtcdError: etcdserver: server stopped',
      'EtcdError: etcdserver: server stopped',
    ]);
    expect(() => put(cluster.member(1), 'l')).toThrow('etcdserver: server stopped');
  });
});

describe('after a leader change', () => {
  /** Member 1 leads until `act` has run and `forMs` have passed. Then it is cut off, and another member leads. */
  async function failOver(act: (cluster: ClusterRig) => Outcome, forMs = 0): Promise<[ClusterRig, Outcome]> {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    const outcome = act(cluster);
    await cluster.advance(forMs);
    cluster.cutOff.add(1n);
    await cluster.advance(3 * ELECTION_MS);
    return [cluster, outcome];
  }

  test.each([0, 10, 20, 30, 40, 50, 60])(
    'a write proposed on a follower %d ms before the leader was cut off succeeds, and is applied exactly once',
    async (ageMs) => {
      const [cluster, outcome] = await failOver((rig) => put(rig.member(3), 'k'), ageMs);
      expect(outcome.text).toBe('ok');
      cluster.cutOff.clear();
      await cluster.advance(ELECTION_MS);
      for (const member of cluster.members) expect(keysOf(member)).toEqual(['k']);
    },
  );

  test('an applied write whose response waits for the NOSPACE alarm is not proposed again', async () => {
    const [cluster, outcome] = await failOver((rig) => {
      rig.member(3).isRaisingNoSpace = true;
      return put(rig.member(3), 'k');
    }, 200);
    expect([outcome.text, keysOf(cluster.member(3))]).toEqual(['waiting', ['k']]);
  });

  test('a write that an installed snapshot may contain is not proposed again', async () => {
    const [cluster, outcome] = await failOver((rig) => {
      const { clock, applyLoop } = rig.member(3);
      clock.after(100, () => applyLoop.restart(applyLoop.appliedIndex, applyLoop.appliedTerm));
      return put(rig.member(3), 'k');
    });
    expect([outcome.text, keysOf(cluster.member(3))]).toEqual(['waiting', []]);
  });

  test.each<[string, (member: NodeRig) => Promise<unknown>, string]>([
    [
      "an internal proposal that is tied to the leader's term",
      ({ core, node }) => core.proposeInternal(received('put', encodePutRequest(putRequest('k'))), node.term),
      'not leader',
    ],
    [
      'a membership change',
      ({ core }) => core.proposeConfChange({ type: ConfChangeType.ConfChangeRemoveNode, nodeId: 3n, context: EMPTY }),
      'request timed out',
    ],
  ])('%s is not proposed again', async (_name, propose, error) => {
    const outcome = { text: 'waiting' };
    const [cluster] = await failOver((rig) => {
      watch(propose(rig.member(1)), outcome);
      return outcome;
    });
    cluster.cutOff.clear();
    await cluster.advance(REQUEST_MS);
    expect(outcome.text).toContain(error);
  });

  test('5,000 pending writes on each follower are all applied once, although the link holds only 1,000 messages', async () => {
    let outcomes: Outcome[] = [];
    const [cluster] = await failOver((rig) => {
      outcomes = [2, 3].flatMap((id) => Array.from({ length: 5000 }, () => put(rig.member(id), 'k', { ...SELF })));
      return { text: '' };
    });
    expect(new Set(outcomes.map(({ text }) => text))).toEqual(new Set(['ok']));
    expect(keysOf(cluster.member(2))).toHaveLength(10_000);
  });
});

describe('a write whose client may have given up', () => {
  test.each(['cancelled', 'past its deadline'])(
    'is not proposed if it is %s while it waits for a leader',
    async (state) => {
      const cluster = new ClusterRig(3);
      const member = cluster.member(2);
      const caller = { ...SELF, deadlineMs: member.clock.monotonicMs() + (state === 'cancelled' ? 5000 : 210) };
      const outcome = put(member, 'old', caller);
      await cluster.advance(200);
      caller.cancelled = state === 'cancelled';
      await cluster.elect(3);
      expect([outcome.text, keysOf(member)]).toEqual([expect.stringContaining('context'), []]);
    },
  );

  test.each([
    ['leader', undefined, []],
    ['follower', undefined, []],
    ['leader', 60_000, ['old']],
    ['follower', 60_000, ['old']],
  ])(
    'on a partitioned %s is retried after healing only if it has a deadline: the deadline %s leaves the keys %j',
    async (role, deadlineMs, keys) => {
      const cluster = new ClusterRig(3);
      await cluster.elect(role === 'leader' ? 1 : 3);
      cluster.cutOff.add(1n);
      const outcome = put(cluster.member(1), 'old', { ...SELF, deadlineMs });
      if (role === 'follower') cluster.member(3).node.transferLeader(2n);
      await cluster.advance(3 * ELECTION_MS);
      cluster.cutOff.clear();
      await cluster.advance(ELECTION_MS);
      expect(outcome.text).toContain(deadlineMs === undefined ? 'possibly due to previous leader failure' : 'ok');
      expect(keysOf(cluster.member(2))).toEqual(keys);
    },
  );
});

describe('linearizable reads', () => {
  test('succeed on every member while there is a quorum', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    const reads = [1, 2, 3].map((id) => read(cluster.member(id)));
    await cluster.advance(200);
    expect(reads.map(({ text }) => text)).toEqual(['ok', 'ok', 'ok']);
  });

  test('see acknowledged writes, even on a follower whose apply loop is behind', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.member(3).isBlocked = true;
    const written = put(cluster.member(1), 'k');
    await cluster.advance(200);
    expect(written.text).toBe('ok');
    const late = read(cluster.member(3));
    await cluster.advance(300);
    expect(late.text).toBe('waiting');
    cluster.member(3).isBlocked = false;
    cluster.member(3).applyLoop.resume();
    await cluster.advance(200);
    expect(late.text).toBe('ok');
    expect(keysOf(cluster.member(3))).toEqual(['k']);
  });

  test('on a sole voter wait only while a committed entry is not applied', async () => {
    const cluster = new ClusterRig(1);
    await cluster.elect(1);
    const member = cluster.member(1);
    expect(member.node.linearizable()).toBeUndefined();
    member.isBlocked = true;
    put(member, 'k');
    await cluster.advance(100);
    const late = read(member);
    await cluster.advance(100);
    expect(late.text).toBe('waiting');
    member.isBlocked = false;
    member.applyLoop.resume();
    await cluster.advance(100);
    expect([late.text, keysOf(member)]).toEqual(['ok', ['k']]);
  });

  test('time out on the minority side of a partition', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(1n);
    const early = read(cluster.member(1));
    await cluster.advance(3 * ELECTION_MS);
    const later = read(cluster.member(1));
    await cluster.advance(REQUEST_MS + 200);
    expect([early.text, later.text]).toEqual([
      'EtcdError: etcdserver: request timed out',
      'EtcdError: etcdserver: request timed out',
    ]);
  });

  test('time out before their deadline if the member expires them', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(1n);
    const pending = read(cluster.member(1));
    await cluster.advance(100);
    cluster.member(1).node.expireReads();
    await cluster.advance(10);
    expect(pending.text).toBe('EtcdError: etcdserver: request timed out');
  });

  test('that are pending during a leader change complete under the new leader', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(1n);
    const waiting = [2, 3].map((id) => read(cluster.member(id)));
    await cluster.advance(ELECTION_MS + 100);
    await cluster.elect(2);
    expect(waiting.map(({ text }) => text)).toEqual(['ok', 'ok']);
  });

  test('on a new leader wait until the first entry of its term is committed', async () => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    cluster.cutOff.add(1n);
    await cluster.advance(ELECTION_MS + 100);
    // The votes arrive, but the new leader's entry is not yet durable on any member.
    for (const id of [2, 3]) cluster.member(id).log.isSlow = true;
    cluster.member(2).node.campaign();
    for (let step = 0; step < 20 && !cluster.member(2).node.isLeader; step++) {
      await cluster.advance(10);
      cluster.member(2).log.sync();
      cluster.member(3).log.sync();
    }
    expect(cluster.member(2).node.isLeader).toBe(true);
    const early = read(cluster.member(2));
    await cluster.advance(300);
    expect(early.text).toBe('waiting');
    for (const id of [2, 3]) {
      cluster.member(id).log.isSlow = false;
      cluster.member(id).log.sync();
    }
    await cluster.advance(300);
    expect(early.text).toBe('ok');
  });
});

test('a leader is confirmed only while it reaches a quorum', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  const confirm = async (): Promise<string> => {
    const outcome = { text: 'waiting' };
    watch(cluster.member(1).node.confirmLeader() ?? Promise.resolve(), outcome);
    await cluster.advance(200);
    return outcome.text;
  };
  expect(await confirm()).toBe('ok');
  cluster.cutOff.add(1n);
  expect(await confirm()).toBe('waiting');
});

test.each(['linearizable', 'confirmLeader'] as const)('%s() fails on a stopped member', async (method) => {
  const cluster = new ClusterRig(3);
  const { node } = cluster.member(1);
  node.stop();
  const outcome = { text: 'waiting' };
  watch(node[method]() ?? Promise.resolve(), outcome);
  await cluster.advance(10);
  expect(outcome.text).toContain('server stopped');
});

test('an entry from a previous run that has the ID of a pending proposal is applied with its own content', async () => {
  const cluster = new ClusterRig(3);
  await cluster.elect(1);
  const [leader, follower] = [cluster.member(1), cluster.member(2)];
  follower.log.isSlow = true;
  const outcome = put(follower, 'mine');
  const id = follower.server.requestIds.next() - 1n;
  const request = putRequest('theirs');
  leader.raft.propose([encodeInternalRaftRequest({ header: { ID: id }, put: encodePutRequest(request) })]);
  await cluster.advance(300);
  follower.log.isSlow = false;
  follower.log.sync();
  await cluster.advance(300);
  expect(outcome.text).toBe('ok');
  expect(keysOf(follower)).toContain('theirs');
  expect(keysOf(follower)).toEqual(keysOf(leader));
});
