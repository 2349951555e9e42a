import { describe, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { EntryType, MessageType } from '#core/gen/raftpb.ts';
import { Raft } from '#core/raft/raft.ts';
import { confState, emptyDisk } from './support/member.ts';
import { SmallCluster, diskWithLog, entry, logTerms, message, sent } from './support/small-cluster.ts';

const OPTIONS = {
  id: 1n,
  electionTicks: 10,
  heartbeatTicks: 1,
  newRejoinEntry: () => Uint8Array.of(1),
  random: new SeededRandom(1),
  preVote: true,
  checkQuorum: true,
  maxSizePerMessageBytes: 1 << 20,
  inflightMessagesMax: 8,
  inflightBytesMax: 0,
  uncommittedBytesMax: 0,
};
const { MsgApp, MsgAppResp, MsgHeartbeat, MsgSnap, MsgVoteResp, MsgProp } = MessageType;

describe('paper §5.3: log replication', () => {
  test('an entry commits once a quorum has it, and members apply entries in order', () => {
    const cluster = new SmallCluster(5);
    cluster.elect(1);
    for (const id of [4n, 5n]) cluster.cutOff.add(id);
    cluster.propose(1, 'a', 'b');
    expect(cluster.members.map(({ raft }) => raft.appliedIndex)).toEqual([3, 3, 3, 1, 1]);
    cluster.cutOff.add(3n);
    cluster.propose(1, 'c');
    expect(cluster.members.map(({ raft }) => raft.appliedIndex)).toEqual([3, 3, 3, 1, 1]);
  });

  test('a follower rejects an append whose previous index or term does not match its log', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1], { term: 2 })).member(1);
    for (const previous of [
      { index: 3, logTerm: 1 },
      { index: 2, logTerm: 2 },
    ]) {
      one.raft.step(message(MsgApp, { from: 2n, term: 2, ...previous, entries: [entry(previous.index + 1, 2)] }));
      one.settle();
      expect(sent(one)).toMatchObject([{ type: MsgAppResp, reject: true, index: previous.index }]);
    }
    expect(logTerms(one)).toEqual([1, 1]);
  });

  test('a follower truncates its log at the first entry that conflicts with the leader', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1, 1, 1], { term: 2 })).member(1);
    one.raft.step(message(MsgApp, { from: 2n, term: 2, index: 1, logTerm: 1, entries: [entry(2, 2)] }));
    one.settle();
    expect(logTerms(one)).toEqual([1, 2]);
    expect(one.disk.entries.map(({ term }) => term)).toEqual([1, 2]);
  });

  test('a stale or repeated append that matches the log truncates nothing (§5.5)', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1, 1, 1], { term: 1 })).member(1);
    const old = message(MsgApp, { from: 2n, term: 1, index: 1, logTerm: 1, entries: [entry(2, 1)] });
    one.raft.step(old);
    one.raft.step(old);
    one.settle();
    expect(logTerms(one)).toEqual([1, 1, 1, 1]);
    // The response covers only the compared entries: the rest may differ from the leader's log.
    expect(sent(one)).toMatchObject([{ index: 2 }, { index: 2 }]);
  });

  test('a follower commits min(leader commit, last entry compared)', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1, 1, 1], { term: 2 })).member(1);
    one.raft.step(message(MsgApp, { from: 2n, term: 2, index: 1, logTerm: 1, entries: [entry(2, 1)], commit: 4 }));
    expect(one.raft.committed).toBe(2);
    one.raft.step(message(MsgApp, { from: 2n, term: 2, index: 2, logTerm: 1, commit: 1 }));
    expect(one.raft.committed).toBe(2);
  });

  test('a follower never truncates committed entries, even if an append conflicts with them', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1], { term: 1, commit: 1 })).member(1);
    const bad = message(MsgApp, { from: 2n, term: 2, index: 0, logTerm: 0, entries: [entry(1, 2)] });
    one.raft.step(bad);
    one.settle();
    // Nothing below the commit index is compared. The response carries the commit index.
    expect(sent(one)).toMatchObject([{ index: 1, reject: false }]);
    expect(logTerms(one)).toEqual([1, 1]);
  });

  test("the commit index in a heartbeat does not exceed the follower's match index", () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    cluster.cutOff.add(3n);
    cluster.propose(1, 'a', 'b');
    one.raft.tick();
    one.settle();
    expect(sent(one, MsgHeartbeat).map(({ to, commit }) => [to, commit])).toEqual([
      [2n, 3],
      [3n, 1],
    ]);
  });

  test('a leader that receives an append of its own term keeps its role and its log', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    cluster.propose(1, 'a');
    one.raft.step(message(MsgApp, { from: 2n, term: 1, index: 0, entries: [entry(1, 1, 'x')] }));
    expect(one.raft.role).toBe('leader');
    expect(logTerms(one)).toEqual([1, 1]);
  });

  test('rejection hints skip entire terms in both logs (figure 7)', () => {
    // Leader: 1 1 1 4 4; follower: 1 1 1 2 2 2 3 3 3. Entry by entry this would take six exchanges.
    const one = new SmallCluster(3, {}, (id) =>
      diskWithLog(id === 1n ? [1, 1, 1, 4, 4] : [1, 1, 1, 2, 2, 2, 3, 3, 3], { term: 4 }),
    );
    const leader = one.member(1);
    const follower = one.member(2);
    leader.raft.campaign();
    leader.settle();
    leader.raft.step(message(MsgVoteResp, { from: 3n, term: 5 }));
    let exchanges = 0;
    for (; exchanges < 10 && follower.raft.lastIndex !== 6; exchanges++) {
      leader.settle();
      for (const m of sent(leader).filter(({ to }) => to === 2n)) follower.raft.step(m);
      follower.settle();
      for (const m of sent(follower)) leader.raft.step(m);
    }
    expect(logTerms(follower)).toEqual([1, 1, 1, 4, 4, 5]);
    expect(exchanges).toBeLessThanOrEqual(3);
  });
});

describe('paper §5.4.2: entries of earlier terms', () => {
  test('are not committed by counting (figure 8), only with an entry of the leader’s own term', () => {
    // Members 1 and 2 hold entry 2 of term 2; 1 becomes leader of term 4 and replicates it to 3, a majority.
    const cluster = new SmallCluster(5, {}, (id) => diskWithLog(id <= 2n ? [1, 2] : [1], { term: 3, size: 5 }));
    const one = cluster.member(1);
    one.raft.campaign();
    one.settle();
    for (const from of [2n, 3n]) one.raft.step(message(MsgVoteResp, { from, term: 4 }));
    one.settle();
    expect(one.raft.lastIndex).toBe(3);
    for (const from of [2n, 3n, 4n]) one.raft.step(message(MsgAppResp, { from, term: 4, index: 2 }));
    expect(one.raft.committed).toBe(0);
    for (const from of [2n, 3n]) one.raft.step(message(MsgAppResp, { from, term: 4, index: 3 }));
    expect(one.raft.committed).toBe(3);
  });
});

describe('paper §7: compaction', () => {
  test('a follower behind the compacted log gets a snapshot, and then the following entries', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    cluster.cutOff.add(3n);
    cluster.propose(1, 'a', 'b', 'c');
    one.compact(4);
    cluster.cutOff.clear();
    one.raft.tick();
    cluster.settle();
    cluster.propose(1, 'd');
    const three = cluster.member(3);
    expect(three.raft.status()).toMatchObject({ applied: 5, firstIndex: 5, lastIndex: 5 });
    expect(three.appliedHash).toBe(one.appliedHash);
  });

  test('while a snapshot is being installed, a follower stores entries but neither applies them nor campaigns', () => {
    const { raft } = new SmallCluster(3, {}, () => diskWithLog([1], { term: 1, commit: 1 })).member(1);
    raft.applied(raft.ready().committedEntries.at(-1)?.index ?? 0);
    const metadata = { index: 10, term: 1, confState: confState([1n, 2n, 4n]) };
    raft.step(message(MsgSnap, { from: 2n, term: 1, snapshot: { data: EMPTY, metadata } }));
    raft.appended(raft.ready().sequence);
    const entries = [11, 12, 13].map((index) => entry(index, 1));
    raft.step(message(MsgApp, { from: 2n, term: 1, index: 10, logTerm: 1, entries, commit: 12 }));
    const ready = raft.ready();
    expect(ready.entries.map(({ index }) => index)).toEqual([11, 12, 13]);
    expect(ready.messagesAfterAppend).toMatchObject([{ type: MsgAppResp, index: 13, reject: false }]);
    raft.appended(ready.sequence);
    expect([raft.awaitsSnapshot, raft.appliedIndex, raft.hasReady()]).toEqual([true, 1, false]);
    raft.step(message(MessageType.MsgTimeoutNow, { from: 2n, term: 1 }));
    expect([raft.role, raft.campaign()]).toEqual(['follower', false]);

    // Committed entries may be evicted from memory. The server must then apply them before Raft offers the rest.
    expect(raft.compactableIndex).toBe(12);
    raft.compactLog(12);
    raft.snapshotInstalled(10);
    expect([raft.awaitsSnapshot, raft.confState().voters]).toEqual([true, [1n, 2n, 4n]]);
    raft.snapshotInstalled(12);
    expect([raft.awaitsSnapshot, raft.appliedIndex]).toEqual([false, 12]);
    raft.step(message(MsgHeartbeat, { from: 2n, term: 1, commit: 13 }));
    expect(raft.ready().committedEntries.map(({ index }) => index)).toEqual([13]);
  });

  test('a member that restarts during a snapshot installation keeps waiting for it', () => {
    const initial = {
      hardState: { term: 2, vote: 0n, commit: 11 },
      confState: confState([1n]),
      snapshot: { index: 10, term: 1 },
      entries: [entry(11, 2)],
      applied: 4,
      awaitsSnapshot: true,
    };
    const raft = new Raft({ ...OPTIONS, initial });
    expect([raft.awaitsSnapshot, raft.campaign(), raft.hasReady()]).toEqual([true, false, false]);
    raft.snapshotInstalled(10);
    expect(raft.ready().committedEntries.map(({ index }) => index)).toEqual([11]);
    expect(() => new Raft({ ...OPTIONS, initial: { ...initial, awaitsSnapshot: false } })).toThrow('behind the log');
  });

  test('a snapshot that the log already covers only advances the commit index, and keeps later entries', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1, 1, 1], { term: 1 })).member(1);
    const metadata = { index: 2, term: 1, confState: confState([1n, 2n, 3n]) };
    one.raft.step(message(MsgSnap, { from: 2n, term: 1, snapshot: { data: EMPTY, metadata } }));
    one.settle();
    expect(one.raft.status()).toMatchObject({ committed: 2, lastIndex: 4, firstIndex: 1 });
    expect(sent(one)).toMatchObject([{ type: MsgAppResp, index: 2 }]);
  });

  test('a stale snapshot, and one whose configuration lacks this member, are ignored', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 1], { term: 1, commit: 2 })).member(1);
    for (const [index, voters] of [
      [1, [1n, 2n, 3n]],
      [9, [2n, 3n]],
    ] as const) {
      const metadata = { index, term: 1, confState: confState(voters) };
      one.raft.step(message(MsgSnap, { from: 2n, term: 1, snapshot: { data: EMPTY, metadata } }));
      one.settle();
      expect(sent(one)).toMatchObject([{ type: MsgAppResp, index: 2 }]);
    }
    expect(one.raft.lastIndex).toBe(2);
  });

  test('only applied entries can be compacted', () => {
    const cluster = new SmallCluster(2);
    const one = cluster.elect(1);
    cluster.cutOff.add(2n);
    cluster.propose(1, 'a');
    expect(() => one.raft.compactLog(2)).toThrow('beyond the applied index');
    one.raft.compactLog(1);
    expect(one.raft.firstIndex).toBe(2);
    expect(one.raft.termAt(1)).toBe(1);
  });
});

describe('paper §8: a new leader', () => {
  test('appends an empty entry, which commits the entries of earlier terms', () => {
    const cluster = new SmallCluster(3, {}, () => diskWithLog([1, 1], { term: 1 }));
    const one = cluster.elect(1);
    expect(logTerms(one)).toEqual([1, 1, 2]);
    expect(one.disk.entries.at(-1)).toMatchObject({ type: EntryType.EntryNormal, data: EMPTY });
    expect(one.raft.committed).toBe(3);
  });
});

describe('dissertation §10.2.1: writing to the disk in parallel', () => {
  test('the leader sends entries before they are durable locally, and counts itself only afterwards', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.propose([new Uint8Array(1)]);
    one.takeReadys();
    expect(sent(one, MsgApp)).toHaveLength(2);
    one.raft.step(message(MsgAppResp, { from: 2n, term: 1, index: 2 }));
    expect(one.raft.committed).toBe(1);
    one.sync();
    expect(one.raft.committed).toBe(2);
  });

  test('followers alone can commit an entry, which the leader then applies before its own write is durable', () => {
    const cluster = new SmallCluster(3);
    const one = cluster.elect(1);
    one.raft.propose([new Uint8Array(1)]);
    one.takeReadys();
    for (const from of [2n, 3n]) one.raft.step(message(MsgAppResp, { from, term: 1, index: 2 }));
    one.takeReadys();
    expect(one.raft.committed).toBe(2);
    expect(one.raft.durableIndex).toBe(1);
    expect(one.unapplied).toMatchObject([{ index: 2 }]);
  });

  test('a follower acknowledges an entry only once it is durable, even if the append is repeated', () => {
    const one = new SmallCluster(3).member(1);
    const append = message(MsgApp, { from: 2n, term: 1, entries: [entry(1, 1)] });
    one.raft.step(append);
    one.takeReadys();
    one.raft.step(append);
    one.takeReadys();
    expect(sent(one)).toEqual([]);
    one.sync(1);
    expect(sent(one)).toMatchObject([{ type: MsgAppResp, index: 1 }]);
    one.sync();
    expect(sent(one)).toMatchObject([{ type: MsgAppResp, index: 1 }]);
  });

  test('a sole voter sends nothing to its learner until its new term is durable', () => {
    const conf = confState([1n], { learners: [2n] });
    const one = new SmallCluster(2, {}, () => emptyDisk(conf)).member(1);
    one.raft.campaign();
    one.takeReadys();
    expect(one.raft.role).toBe('leader');
    expect(sent(one)).toEqual([]);
    one.sync();
    expect(sent(one, MsgApp)).toHaveLength(1);
    one.raft.tick();
    one.takeReadys();
    expect(sent(one, MsgHeartbeat)).toHaveLength(1);
  });

  test('appended() covers all earlier Readys, and throws for a Ready that was not issued', () => {
    const cluster = new SmallCluster(1);
    const { raft } = cluster.member(1);
    raft.campaign();
    raft.ready();
    raft.propose([new Uint8Array(1)]);
    raft.ready();
    raft.propose([new Uint8Array(1)]);
    const last = raft.ready();
    expect(raft.committed).toBe(0);
    raft.appended(last.sequence - 1);
    expect(raft.committed).toBe(2);
    raft.appended(last.sequence);
    expect(raft.committed).toBe(3);
    expect(() => raft.appended(last.sequence + 1)).toThrow('no such Ready');
  });

  test('after a torn write leaves entries of a term above the hard state, the member starts in that term without a vote', () => {
    const one = new SmallCluster(3, {}, () => diskWithLog([1, 3], { term: 1 })).member(1);
    expect(one.raft.status()).toMatchObject({ term: 3, vote: 0n });
    one.settle();
    expect(one.disk.hardState.term).toBe(3);
  });
});

describe('limits', () => {
  test('committed entries are delivered in bounded batches, with at most applyingBytesMax outstanding', () => {
    const cluster = new SmallCluster(1, { committedBytesPerReadyMax: 200, applyingBytesMax: 400 });
    const one = cluster.elect(1);
    one.raft.propose(Array.from({ length: 20 }, () => new Uint8Array(76)));
    one.takeReadys();
    one.sync();
    one.takeReadys();
    expect(one.unapplied.map(({ index }) => index)).toEqual([2, 3, 4, 5]);
    one.apply(1);
    one.takeReadys();
    expect(one.unapplied.map(({ index }) => index)).toEqual([3, 4, 5, 6]);
    one.settle();
    expect(one.raft.appliedIndex).toBe(21);
  });

  test('a single entry larger than every size limit is still replicated and applied', () => {
    const tiny = { maxSizePerMessageBytes: 1, committedBytesPerReadyMax: 1, applyingBytesMax: 1, inflightBytesMax: 1 };
    const cluster = new SmallCluster(3, { ...tiny, uncommittedBytesMax: 1 });
    cluster.elect(1);
    cluster.propose(1, 'much more than one byte');
    expect(cluster.members.map(({ raft }) => raft.appliedIndex)).toEqual([2, 2, 2]);
  });

  test('proposals are refused above uncommittedBytesMax, and accepted again after a commit', () => {
    const cluster = new SmallCluster(3, { uncommittedBytesMax: 100 });
    const { raft } = cluster.elect(1);
    expect(raft.propose([new Uint8Array(60)])).toBe('accepted');
    expect(raft.propose([new Uint8Array(60)])).toBe('too-much-uncommitted');
    expect(raft.propose([new Uint8Array(40)])).toBe('accepted');
    expect(raft.propose([new Uint8Array(0)])).toBe('accepted');
    cluster.settle();
    expect(raft.propose([new Uint8Array(100)])).toBe('accepted');
  });

  test('a new leader counts inherited uncommitted entries towards the limit', () => {
    const disk = () => diskWithLog([1, 1], { term: 1 });
    const cluster = new SmallCluster(3, { uncommittedBytesMax: 10 }, (id) => {
      const d = disk();
      d.entries = [entry(1, 1, '12345'), entry(2, 1, '67890')];
      return id === 1n ? d : emptyDisk(confState([1n, 2n, 3n]));
    });
    const { raft } = cluster.member(1);
    raft.campaign();
    cluster.member(1).settle();
    raft.step(message(MsgVoteResp, { from: 2n, term: 2 }));
    expect(raft.role).toBe('leader');
    expect(raft.propose([new Uint8Array(1)])).toBe('too-much-uncommitted');
  });

  test.each([
    { term: 0, relayed: [{ type: MsgProp, to: 1n, term: 0 }] },
    { term: 1, relayed: [] },
  ])('a follower relays a proposal only if it has no term: $term', ({ term, relayed }) => {
    const cluster = new SmallCluster(3);
    cluster.elect(1);
    const two = cluster.member(2);
    two.raft.step(message(MsgProp, { from: 3n, term, entries: [entry(0, 0, 'put')] }));
    two.takeReadys();
    expect(two.outbox).toMatchObject(relayed);
  });

  test('a follower forwards proposals to the leader with its current term, and refuses them while it knows no leader', () => {
    const cluster = new SmallCluster(3);
    const two = cluster.member(2);
    expect(two.raft.propose([new Uint8Array(1)])).toBe('no-leader');
    cluster.elect(1);
    expect(two.raft.propose([new Uint8Array(1), new Uint8Array(2)])).toBe('forwarded');
    two.takeReadys();
    expect(two.outbox).toMatchObject([{ type: MsgProp, to: 1n, from: 2n, term: 1, entries: [{ index: 0 }, {}] }]);
    cluster.settle();
    expect(cluster.member(1).raft.committed).toBe(3);
  });

  test('local message types such as MsgHup are ignored if they arrive from the network', () => {
    const one = new SmallCluster(3).member(1);
    const before = one.raft.status();
    for (const name of ['MsgHup', 'MsgBeat', 'MsgCheckQuorum', 'MsgSnapStatus', 'MsgUnreachable'] as const) {
      one.raft.step(message(MessageType[name], { from: 2n, term: 5 }));
    }
    expect(one.raft.status()).toEqual(before);
  });
});
