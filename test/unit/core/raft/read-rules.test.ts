import { describe, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { ConfChangeType, MessageType } from '#core/gen/raftpb.ts';
import { ReadOnly } from '#core/raft/read-only.ts';
import { confState, emptyDisk, type Member } from './support/member.ts';
import { SmallCluster, entry, message, sent } from './support/small-cluster.ts';

const { MsgHeartbeat, MsgHeartbeatResp, MsgAppResp, MsgReadIndex, MsgReadIndexResp, MsgVoteResp } = MessageType;

function served({ readStates }: Member): [string, number][] {
  return readStates.splice(0).map(({ context, index }) => [new TextDecoder().decode(context), index]);
}

describe('dissertation §6.4: linearizable reads', () => {
  test('a read gets the commit index from its arrival, once a quorum has confirmed the leader', () => {
    const cluster = new SmallCluster(5);
    const one = cluster.elect(1);
    cluster.propose(1, 'a');
    one.raft.readIndex(utf8Encode('r'));
    one.takeReadys();
    const [heartbeat] = sent(one, MsgHeartbeat);
    one.raft.step(message(MsgHeartbeatResp, { from: 2n, term: 1, context: heartbeat!.context }));
    one.takeReadys();
    expect(served(one)).toEqual([]);
    one.raft.step(message(MsgHeartbeatResp, { from: 3n, term: 1, context: heartbeat!.context }));
    one.takeReadys();
    expect(served(one)).toEqual([['r', 2]]);
  });

  test('a heartbeat sent before a read arrived does not confirm that read', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.readIndex(utf8Encode('r1'));
    one.takeReadys();
    const [early] = sent(one, MsgHeartbeat);
    one.raft.readIndex(utf8Encode('r2'));
    one.takeReadys();
    one.raft.step(message(MsgHeartbeatResp, { from: 2n, term: 1, context: early!.context }));
    one.takeReadys();
    expect(served(one)).toEqual([['r1', 1]]);
    one.raft.step(message(MsgHeartbeatResp, { from: 2n, term: 1 }));
    one.takeReadys();
    expect(served(one)).toEqual([]);
  });

  test('reads that come together share one round of heartbeats', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    for (let i = 0; i < 100; i++) one.raft.readIndex(utf8Encode(`r${i}`));
    one.takeReadys();
    expect(one.outbox).toHaveLength(2);
    cluster.settle();
    expect(served(one)).toHaveLength(100);
  });

  test('a follower forwards a read to the leader, which responds with the same context', () => {
    const cluster = new SmallCluster(3);
    cluster.elect(1);
    const two = cluster.member(2);
    expect(two.raft.readIndex(utf8Encode('r'))).toBe(true);
    two.takeReadys();
    expect(two.outbox).toMatchObject([{ type: MsgReadIndex, to: 1n, term: 0, entries: [{ data: utf8Encode('r') }] }]);
    cluster.settle();
    expect(served(two)).toEqual([['r', 1]]);
    expect(served(cluster.member(1))).toEqual([]);
  });

  test('a new leader delays reads until it has committed an entry in its term', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.member(1);
    one.raft.campaign();
    one.settle();
    one.raft.step(message(MsgVoteResp, { from: 2n, term: 1 }));
    one.raft.readIndex(utf8Encode('r'));
    one.settle();
    expect(sent(one, MsgHeartbeat)).toEqual([]);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 1 }));
    one.settle();
    expect(sent(one, MsgHeartbeat)).toHaveLength(2);
    one.raft.tick();
    cluster.propose(1, 'a');
    expect(served(one)).toEqual([['r', 1]]);
  });

  test("a new leader serves no read while its commit index stops at an earlier leader's conf change", () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    const two = cluster.member(2);
    one.raft.proposeConfChange({ id: 0n, type: ConfChangeType.ConfChangeUpdateNode, nodeId: 3n, context: EMPTY });
    one.raft.propose([utf8Encode('a')]);
    one.settle();
    for (const append of sent(one)) cluster.member(Number(append.to)).raft.step(append);
    two.settle();
    for (const response of sent(two)) one.raft.step(response);
    one.settle();
    expect([one.raft.committed, two.raft.committed]).toEqual([3, 1]);
    cluster.cutOff.add(1n);
    two.raft.campaign();
    two.settle();
    two.raft.step(message(MsgVoteResp, { from: 3n, to: 2n, term: 2 }));
    two.raft.readIndex(utf8Encode('r'));
    cluster.settle();
    expect(served(two)).toEqual([['r', 4]]);
  });

  test('a pending read is served once the only other voter is removed', () => {
    const one = new SmallCluster(2).elect(1);
    one.raft.proposeConfChange({ id: 0n, type: ConfChangeType.ConfChangeRemoveNode, nodeId: 2n, context: EMPTY });
    one.raft.readIndex(utf8Encode('r'));
    one.settle();
    expect(served(one)).toEqual([]);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 2 }));
    one.settle();
    expect(served(one)).toEqual([['r', 1]]);
  });

  test('a leader that steps down drops its pending reads', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.readIndex(utf8Encode('r'));
    one.takeReadys();
    const [heartbeat] = sent(one, MsgHeartbeat);
    one.raft.step(message(MsgHeartbeat, { from: 2n, term: 2 }));
    one.raft.step(message(MsgHeartbeatResp, { from: 3n, term: 1, context: heartbeat!.context }));
    cluster.settle();
    expect(served(one)).toEqual([]);
    expect(one.raft.role).toBe('follower');
  });

  test('a leader that is elected again confirms no read with the acknowledgements of its earlier term', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.readIndex(utf8Encode('first'));
    cluster.settle();
    cluster.elect(2);
    cluster.elect(1);
    cluster.cutOff.add(1n);
    cluster.elect(2);
    expect(one.raft.role).toBe('leader');
    one.raft.readIndex(utf8Encode('stale'));
    cluster.settle();
    expect(served(one)).toEqual([['first', 1]]);
  });

  test('a leader that is elected again does not serve a read that it accepted while it was deposed', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    cluster.cutOff.add(1n);
    cluster.elect(2);
    one.raft.readIndex(utf8Encode('stale'));
    cluster.settle();
    cluster.cutOff.clear();
    cluster.member(2).raft.tick();
    cluster.settle();
    cluster.elect(1);
    one.raft.readIndex(utf8Encode('fresh'));
    cluster.settle();
    expect(served(one)).toEqual([['fresh', 3]]);
  });

  test("a former leader passes a follower's read on to the new leader", () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    const three = cluster.member(3);
    three.raft.readIndex(utf8Encode('r'));
    three.takeReadys();
    const [delayed] = sent(three, MsgReadIndex);
    cluster.elect(2);
    one.raft.step(delayed!);
    cluster.settle();
    expect([served(one), served(three)]).toEqual([[], [['r', 2]]]);
  });

  test('a heartbeat response whose context only begins with the round number confirms no read', () => {
    const one = new SmallCluster(3).elect(1);
    one.raft.readIndex(utf8Encode('r'));
    one.takeReadys();
    const [heartbeat] = sent(one, MsgHeartbeat);
    one.raft.step(message(MsgHeartbeatResp, { from: 2n, term: 1, context: Uint8Array.of(...heartbeat!.context, 0) }));
    one.takeReadys();
    expect(served(one)).toEqual([]);
  });

  test('a sole voter serves reads without a heartbeat round, even if it has learners', () => {
    const conf = confState([1n], { learners: [2n] });
    const one = new SmallCluster(2, {}, () => emptyDisk(conf)).member(1);
    expect(one.raft.readIndexNow()).toBeUndefined();
    one.raft.campaign();
    expect(one.raft.readIndexNow()).toBeUndefined();
    one.raft.readIndex(utf8Encode('early'));
    one.settle();
    expect(one.raft.readIndexNow()).toBe(1);
    one.raft.readIndex(utf8Encode('r'));
    one.takeReadys();
    expect(served(one)).toEqual([
      ['early', 1],
      ['r', 1],
    ]);
  });

  test('reads are refused above pendingReadsMax', () => {
    const cluster = new SmallCluster(3, { pendingReadsMax: 2 });
    const one = cluster.elect(1);
    const read = () => one.raft.readIndex(utf8Encode('r'));
    expect([read(), read(), read()]).toEqual([true, true, false]);
    cluster.settle();
    expect(read()).toBe(true);
  });

  test("reads that wait for a new leader's first commit count towards pendingReadsMax", () => {
    const one = new SmallCluster(3, { pendingReadsMax: 2 }).member(1);
    one.raft.campaign();
    one.settle();
    one.raft.step(message(MsgVoteResp, { from: 2n, term: 1 }));
    const read = () => one.raft.readIndex(utf8Encode('r'));
    expect([read(), read(), read()]).toEqual([true, true, false]);
  });

  test('malformed ReadIndex requests and responses are ignored', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.step(message(MsgReadIndex, { from: 2n }));
    one.raft.step(message(MsgHeartbeatResp, { from: 2n, term: 1, context: utf8Encode('???') }));
    for (const entries of [[], [entry(0, 0, 'a'), entry(0, 0, 'b')]]) {
      cluster.member(2).raft.step(message(MsgReadIndexResp, { from: 1n, term: 1, index: 1, entries }));
    }
    cluster.settle();
    expect(served(cluster.member(2))).toEqual([]);
  });
});

describe('ReadOnly', () => {
  test('an acknowledgement also confirms earlier rounds, and one for a round that has not started is ignored', () => {
    const reads = new ReadOnly();
    const add = (name: string) => reads.add({ from: 1n, context: utf8Encode(name), index: 7 });
    add('a');
    reads.begin(1n);
    const first = reads.context(false);
    add('b');
    reads.begin(1n);
    const second = reads.context(false);
    reads.acknowledge(2n, second);
    reads.acknowledge(2n, first);
    expect(reads.acknowledgedRound(2n)).toBe(2);
    const future = second.slice();
    future[7] = 9;
    reads.acknowledge(2n, future);
    expect(reads.acknowledgedRound(2n)).toBe(2);
    expect(reads.take(1)).toHaveLength(1);
    expect(reads.take(2)).toHaveLength(1);
    expect(reads.context(false)).toHaveLength(0);
  });
});
