/** Replication flow control: dissertation §10.2.2 (pipelining), §3.5 and §7 (probing, snapshots), §6.2 (liveness). */
import { describe, expect, test } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import type { Member } from './support/member.ts';
import { SmallCluster, diskWithLog, message, sent } from './support/small-cluster.ts';

const { MsgApp, MsgAppResp, MsgHeartbeat, MsgHeartbeatResp, MsgSnap, MsgTimeoutNow } = MessageType;

function propose(one: Member, bytes: number): void {
  one.raft.propose([new Uint8Array(bytes)]);
  one.takeReadys();
  one.sync();
}

/** The last index of each append sent to `to` since the last call. An empty append yields its previous index. */
function appendsTo(one: Member, to: bigint): number[] {
  const taken = sent(one, MsgApp).filter((append) => append.to === to);
  return taken.map(({ index, entries }) => index + entries.length);
}

describe('dissertation §10.2.2: pipelining', () => {
  test('appends are sent without waiting for responses, each continuing from the previous one', () => {
    const one = new SmallCluster(3).elect(1);
    for (let at = 0; at < 3; at++) propose(one, 1);
    expect(appendsTo(one, 2n)).toEqual([2, 3, 4]);
    expect(one.raft.status().progress.get(2n)).toMatchObject({ match: 1, next: 5, inflightMessages: 3 });
  });

  test('a lost append is detected by the rejection of the next one, and the entries are resent', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    propose(one, 1);
    sent(one);
    propose(one, 1);
    for (const append of sent(one, MsgApp)) cluster.member(Number(append.to)).raft.step(append);
    cluster.settle();
    expect(cluster.members.map(({ raft }) => raft.appliedIndex)).toEqual([3, 3, 3]);
  });

  test('the inflight window limits unacknowledged appends, and a response frees those that it covers', () => {
    const one = new SmallCluster(3, { inflightMessagesMax: 2 }).elect(1);
    for (let at = 0; at < 4; at++) propose(one, 1);
    expect(appendsTo(one, 2n)).toEqual([2, 3]);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 3 }));
    one.takeReadys();
    // The waiting entries are sent in one append.
    expect(appendsTo(one, 2n)).toEqual([5]);
  });

  test('the inflight window also limits bytes, but sends the append that crosses the limit', () => {
    const one = new SmallCluster(3, { inflightBytesMax: 100 }).elect(1);
    for (let at = 0; at < 4; at++) propose(one, 60);
    expect(appendsTo(one, 2n)).toEqual([2, 3]);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 2 }));
    one.takeReadys();
    expect(appendsTo(one, 2n)).toEqual([5]);
  });

  test('a heartbeat response triggers an empty append, so that a window full of lost appends recovers', () => {
    const cluster = new SmallCluster(3, { inflightMessagesMax: 1 });
    const one = cluster.elect(1);
    for (let at = 0; at < 3; at++) propose(one, 1);
    sent(one);
    one.raft.step(message(MsgHeartbeatResp, { from: 2n, term: 1 }));
    one.takeReadys();
    const [probe] = sent(one, MsgApp);
    expect(probe).toMatchObject({ to: 2n, index: 2, entries: [] });
    cluster.settle();
    cluster.member(2).raft.step(probe as NonNullable<typeof probe>);
    cluster.settle();
    expect(cluster.member(2).raft.appliedIndex).toBe(4);
  });

  test('after reportUnreachable, the leader probes the follower with one append at a time', () => {
    const one = new SmallCluster(3).elect(1);
    propose(one, 1);
    sent(one);
    one.raft.reportUnreachable(2n);
    for (let at = 0; at < 3; at++) propose(one, 1);
    expect(appendsTo(one, 2n)).toEqual([3]);
    expect(appendsTo(one, 2n)).toEqual([]);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 3 }));
    one.takeReadys();
    expect(appendsTo(one, 2n)).toEqual([5]);
    expect(one.raft.status().progress.get(2n)).toMatchObject({ state: 'replicate' });
  });
});

describe('paper §7: a member that needs a snapshot', () => {
  /** The leader of three, with its log compacted up to index 5. Member 3 lacks those entries. */
  function compacted(): Member {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    cluster.cutOff.add(3n);
    for (let at = 0; at < 6; at++) cluster.propose(1, 'x');
    one.compact(5);
    sent(one);
    return one;
  }

  test('gets no appends while its snapshot is pending, and gets the following entries once success is reported', () => {
    const one = compacted();
    one.raft.step(message(MsgAppResp, { from: 3n, term: 1, index: 7, reject: true, rejectHint: 1, logTerm: 1 }));
    one.takeReadys();
    expect(sent(one, MsgSnap)).toMatchObject([{ to: 3n, snapshot: { metadata: { index: 7 } } }]);
    propose(one, 1);
    one.raft.step(message(MsgHeartbeatResp, { from: 3n, term: 1 }));
    one.takeReadys();
    expect([appendsTo(one, 3n), sent(one, MsgSnap)]).toEqual([[], []]);
    one.raft.reportSnapshot(3n, true);
    one.raft.step(message(MsgHeartbeatResp, { from: 3n, term: 1 }));
    one.takeReadys();
    // Replication resumes after the snapshot.
    expect(appendsTo(one, 3n)).toEqual([8]);
  });

  test('is not sent one while it is inactive', () => {
    const one = compacted();
    for (let tick = 0; tick < 50; tick++) one.raft.tick();
    one.takeReadys();
    expect(sent(one, MsgSnap)).toEqual([]);
  });
});

describe('dissertation §3.10: leadership transfer', () => {
  test('a lagging target gets the missing entries first, and MsgTimeoutNow afterwards', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    propose(one, 1);
    sent(one);
    one.raft.transferLeader(2n);
    one.takeReadys();
    expect(sent(one, MsgTimeoutNow)).toEqual([]);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 2 }));
    one.takeReadys();
    expect(sent(one, MsgTimeoutNow)).toMatchObject([{ to: 2n }]);
  });

  test('a member outside the configuration ignores MsgTimeoutNow', () => {
    const outsider = new SmallCluster(3, {}, () => diskWithLog([1], { term: 1, size: 2 })).member(3);
    outsider.raft.step(message(MsgTimeoutNow, { from: 1n, to: 3n, term: 1 }));
    expect([outsider.raft.role, outsider.raft.term]).toEqual(['follower', 1]);
  });
});

describe('§4.2.3 and forgetting the leader', () => {
  test('with CheckQuorum, a campaign within the election timeout succeeds only after the followers call forgetLeader()', () => {
    const cluster = new SmallCluster(3, { checkQuorum: true, preVote: true });
    cluster.elect(1);
    cluster.cutOff.add(1n);
    cluster.member(3).raft.campaign();
    cluster.settle();
    expect(cluster.member(3).raft.role).not.toBe('leader');
    for (const id of [2, 3]) cluster.member(id).raft.forgetLeader();
    cluster.member(3).raft.campaign();
    cluster.settle();
    expect(cluster.member(3).raft.role).toBe('leader');
  });

  test('forgetLeader() has no effect on the leader', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.forgetLeader();
    expect([one.raft.role, one.raft.leader]).toEqual(['leader', 1n]);
  });
});

describe('a commit index that is held back (holdsCommits)', () => {
  function leaderThatHolds(): { cluster: SmallCluster; one: Member } {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    cluster.settle();
    sent(one);
    one.raft.holdsCommits = true;
    return { cluster, one };
  }

  function commit(one: Member, index: number): void {
    propose(one, 1);
    sent(one);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index }));
    one.takeReadys();
  }

  test('is sent with the next entries', () => {
    const { one } = leaderThatHolds();
    commit(one, 2);
    expect(one.raft.committed).toBe(2);
    expect(sent(one, MsgApp)).toEqual([]);
    expect(one.raft.commitHeld).toBe(2);
    propose(one, 1);
    expect(sent(one, MsgApp).map(({ to, commit: committed, entries }) => [to, committed, entries.length])).toEqual([
      [2n, 2, 1],
      [3n, 2, 1],
    ]);
    expect(one.raft.commitHeld).toBe(0);
  });

  test('is sent in an empty append by sendCommit()', () => {
    const { one } = leaderThatHolds();
    commit(one, 2);
    one.raft.sendCommit();
    one.takeReadys();
    expect(sent(one, MsgApp).map(({ to, commit: committed, entries }) => [to, committed, entries.length])).toEqual([
      [2n, 2, 0],
      [3n, 2, 0],
    ]);
    expect(one.raft.commitHeld).toBe(0);
  });

  test('is sent immediately to the follower that forwarded the proposal', () => {
    const { one } = leaderThatHolds();
    const entries = [{ type: 0, term: 0, index: 0, data: new Uint8Array(1) }];
    one.raft.step(message(MessageType.MsgProp, { from: 3n, term: 0, entries }));
    one.takeReadys();
    one.sync();
    sent(one);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 2 }));
    one.takeReadys();
    expect(sent(one, MsgApp).map(({ to, commit: committed }) => [to, committed])).toEqual([[3n, 2]]);
    expect(one.raft.commitHeld).toBe(2);
  });

  test('is dropped when the leader steps down', () => {
    const { one } = leaderThatHolds();
    commit(one, 2);
    one.raft.step(message(MsgHeartbeat, { from: 2n, term: 2 }));
    expect(one.raft.commitHeld).toBe(0);
    one.raft.sendCommit();
    one.takeReadys();
    expect(sent(one, MsgApp)).toEqual([]);
  });
});
