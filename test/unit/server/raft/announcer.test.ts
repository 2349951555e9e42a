import { describe, expect, test } from 'vitest';
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import { configurationFrom } from '#core/raft/configuration.ts';
import { newMessage } from '#core/raft/messages.ts';
import { SELF } from '#server/callers/caller.ts';
import { Announcer } from '#server/raft/announcer.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { ClusterRig, ELECTION_MS, REQUEST_MS } from '../support/node-rig.ts';

const { MsgAppResp, MsgHeartbeat, MsgHeartbeatResp, MsgReadIndexResp } = MessageType;

/** The announcer of member 1, which leads. */
class Leader {
  readonly clock = new ManualClock();
  readonly raft;
  readonly announcer: Announcer;
  readonly peers: bigint[];
  hasPublished = true;

  constructor(voters = [1n, 2n, 3n], learners: bigint[] = []) {
    const configuration = configurationFrom({
      voters,
      learners,
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    });
    const role = 'leader' as const;
    this.raft = { id: 1n, role, term: 2, committed: 0, durableIndex: 0, configuration, announce: () => true };
    this.peers = [...voters.slice(1), ...learners];
    this.announcer = new Announcer({ raft: this.raft, clock: this.clock, hasPublished: () => this.hasPublished });
    this.clock.advance(1);
  }

  /** Returns the stamp of a heartbeat that is sent now. */
  stamp(): number {
    return this.announcer.outgoing([newMessage(MsgHeartbeat, 2n)])[0]?.rejectHint ?? 0;
  }

  receive(type: number, from: bigint, fields: Partial<Message>): Message {
    const message = { ...newMessage(type, 1n), from, term: this.raft.term, ...fields };
    this.announcer.incoming(message);
    return message;
  }

  beat(roundTripMs: number, echoing = this.peers): this {
    for (let round = 0; round < 30; round++) {
      const rejectHint = this.stamp();
      this.clock.advance(roundTripMs);
      for (const id of this.peers) this.receive(MsgHeartbeatResp, id, echoing.includes(id) ? { rejectHint } : {});
    }
    return this;
  }

  /** `acknowledgedMs` counts from the leader's sync. */
  write(syncMs: number, acknowledgedMs: number): this {
    for (let round = 0; round < 40; round++) {
      const index = this.raft.durableIndex + 1;
      this.announcer.writing(index);
      this.clock.advance(syncMs);
      this.raft.durableIndex = index;
      this.announcer.synced();
      this.clock.advance(acknowledgedMs);
      for (const id of this.peers) this.receive(MsgAppResp, id, { index });
    }
    return this;
  }
}

describe('the decision to announce', () => {
  test.each([
    ['members are 20 ms apart', 20, 2, 21, true],
    ['members are 2 ms apart', 2, 2, 2, true],
    ['members share a machine', 0.2, 0.1, 0.2, false],
    ['every sync takes ten round trips', 2, 20, 2, false],
    ['the followers sync a round trip later than the leader', 20, 2, 40, false],
  ])('when %s', (_, roundTripMs, syncMs, acknowledgedMs, isActive) => {
    expect(new Leader().beat(roundTripMs).write(syncMs, acknowledgedMs).announcer.isActive).toBe(isActive);
  });

  test('does not take busy members for distant ones', () => {
    expect(new Leader().beat(0.2).beat(20).announcer.isActive).toBe(false);
  });

  test('ends while queues take most of a write, and returns when they have drained', () => {
    const leader = new Leader().beat(2).write(2, 2);
    expect(leader.beat(4).announcer.isActive).toBe(true);
    expect(leader.beat(20).announcer.isActive).toBe(false);
    expect(leader.beat(2).announcer.isActive).toBe(true);
  });

  test('follows a round trip that has grown', () => {
    const leader = new Leader().beat(0.2);
    for (let period = 0; period < 2; period++) leader.beat(20).clock.advance(600_000);
    expect(leader.beat(20).announcer.isActive).toBe(true);
  });

  test('ends as soon as an acknowledgement is overdue, and returns when the followers keep up', () => {
    const leader = new Leader().beat(20).write(2, 20);
    leader.raft.durableIndex++;
    leader.announcer.synced();
    leader.clock.advance(50);
    expect(leader.announcer.isActive).toBe(false);
    expect(leader.write(2, 20).announcer.isActive).toBe(true);
  });

  test('needs two or three voters', () => {
    expect(new Leader([1n, 2n]).beat(20).announcer.isActive).toBe(true);
    expect(new Leader([1n, 2n, 3n, 4n, 5n]).beat(20).announcer.isActive).toBe(false);
  });
});

describe('the support of the members', () => {
  test.each([2n, 4n])('is missing while member %d echoes no heartbeat', (silent) => {
    const leader = new Leader([1n, 2n, 3n], [4n]).beat(20);
    expect(leader.announcer.isActive).toBe(true);
    const echoing = leader.peers.filter((id) => id !== silent);
    expect(leader.beat(20, echoing).announcer.isActive).toBe(false);
  });

  test('ends with a connection, and an echo from before that does not restore it', () => {
    const leader = new Leader().beat(20);
    const rejectHint = leader.stamp();
    leader.clock.advance(20);
    leader.announcer.disconnected(2n);
    leader.receive(MsgHeartbeatResp, 2n, { rejectHint });
    expect(leader.announcer.isActive).toBe(false);
    expect(leader.beat(20).announcer.isActive).toBe(true);
  });

  test('ends with the term', () => {
    const leader = new Leader().beat(20);
    leader.raft.term++;
    expect(leader.announcer.isActive).toBe(false);
  });

  test('is not declared to a leader that could pass for a new member after losing its disk', () => {
    const member = new Leader();
    expect(member.receive(MsgHeartbeat, 2n, { rejectHint: 7 }).rejectHint).toBe(7);
    member.hasPublished = false;
    expect(member.receive(MsgHeartbeat, 2n, { rejectHint: 7 }).rejectHint).toBe(0);
  });

  test('is needed for a read index that is not committed', () => {
    const leader = new Leader().beat(20, [3n]);
    leader.raft.committed = 5;
    const responses = [2n, 3n].flatMap((to) => [5, 6].map((index) => ({ ...newMessage(MsgReadIndexResp, to), index })));
    expect(leader.announcer.outgoing(responses).map(({ to, index }) => `${to}: ${index}`)).toEqual([
      '2: 5',
      '3: 5',
      '3: 6',
    ]);
  });
});

describe("a read after an announcement, when both followers' disks stall", () => {
  /** Returns the outcomes of one read at each member. */
  async function stalled(): Promise<{ cluster: ClusterRig; outcomes: string[] }> {
    const cluster = new ClusterRig(3, { announcerMode: 'always' });
    await cluster.elect(1);
    for (const id of [2, 3]) cluster.member(id).log.isSlow = true;
    for (const ID of [1n, 2n, 3n])
      cluster
        .member(1)
        .leases.grant(SELF, { ID, TTL: 60 })
        .catch(() => {});
    await cluster.advance(100);
    const outcomes: string[] = [];
    for (const { node } of cluster.members)
      void node
        .linearizable()
        ?.then(() => 'served', String)
        .then((outcome) => outcomes.push(outcome));
    await cluster.advance(ELECTION_MS);
    expect(outcomes).toEqual([]);
    return { cluster, outcomes };
  }

  test('waits until one of them has synced, while renewals can still confirm the leader', async () => {
    const { cluster, outcomes } = await stalled();
    const confirmed = cluster.member(3).node.confirmLeader();
    await cluster.advance(100);
    await expect(confirmed).resolves.toBeUndefined();
    cluster.member(2).log.sync();
    await cluster.advance(100);
    expect(outcomes).toEqual(['served', 'served', 'served']);
  });

  test('times out if the stall lasts', async () => {
    const { cluster, outcomes } = await stalled();
    await cluster.advance(REQUEST_MS);
    expect(outcomes).toEqual(cluster.members.map(() => expect.stringContaining('request timed out')));
  });
});

test('a follower responds to a write before the leader knows of its commit, and the leader then finds the lease', async () => {
  const cluster = new ClusterRig(3, { announcerMode: 'always' });
  await cluster.elect(1);
  const [leader, follower] = [cluster.member(1), cluster.member(2)];
  for (const id of [2, 3]) cluster.member(id).log.isSlow = true;
  const granted = follower.leases.grant(SELF, { ID: 7n, TTL: 60 });
  await cluster.advance(100);
  cluster.paused.add(1n);
  follower.log.sync();
  await cluster.advance(50);
  expect([(await granted).TTL, leader.node.commitIndex]).toEqual([60, follower.node.commitIndex - 1]);
  const found = leader.leases.timeToLive(SELF, { ID: 7n, keys: false });
  await cluster.advance(10);
  cluster.wake(1, 0, 'kept');
  await cluster.advance(200);
  expect((await found).grantedTTL).toBe(60);
});
