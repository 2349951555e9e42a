/** A member that comes back under its id without the log that it had. */
import { describe, expect, test } from 'vitest';
import { ConfChangeType, MessageType, type Message } from '#core/gen/raftpb.ts';
import { encodeAnyConfChange } from '#core/raft/conf-change.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { confState, emptyDisk, Member } from './support/member.ts';
import { diskWithLog, entry, logTerms, message, sent, SmallCluster } from './support/small-cluster.ts';

const { MsgApp, MsgAppResp, MsgHeartbeat, MsgPreVote, MsgSnap, MsgVote, MsgVoteResp } = MessageType;
const LEAST = { below: (): number => 0, fraction: (): number => 0 };

function emptied(options: Omit<RejoiningOptions, 'isCertain'>, conf = confState([]), isCertain = true): Member {
  return new Member(3n, emptyDisk(conf), { random: LEAST, rejoining: { isCertain, ...options } });
}

const VOTER = { isLearner: false, otherOfTwo: undefined };

describe('a voter that lost its log', () => {
  test('votes for nobody, also after a restart in the same term', () => {
    const member = emptied(VOTER);
    member.raft.step(message(MsgPreVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.raft.step(message(MsgVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.settle();
    expect(sent(member).map(({ reject }) => reject)).toEqual([true, true]);
    expect(member.disk.hardState).toMatchObject({ term: 5, vote: 3n });
    expect(member.raft.campaign()).toBe(false);
  });

  test('makes the leader step down that may count on what is gone, and is patient then', () => {
    const member = emptied(VOTER);
    for (const type of [MsgHeartbeat, MsgApp]) {
      member.raft.step(message(type, { from: 1n, term: 5, index: 9, logTerm: 5, commit: 9 }));
      member.settle();
    }
    expect(sent(member)).toMatchObject([
      { type: MsgAppResp, to: 1n, term: 6, reject: true },
      { type: MsgAppResp, to: 1n, term: 6 },
    ]);
    member.raft.step(message(MsgHeartbeat, { from: 2n, term: 7 }));
    member.settle();
    expect([sent(member), member.raft.leader, member.raft.lastIndex]).toEqual([[], 0n, 0]);
  });

  test('is not taken in by an old vote request: a leader that counts on what is gone gives itself away', () => {
    const member = emptied(VOTER);
    member.raft.step(message(MsgVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 0 }));
    expect(member.raft.leader).toBe(1n);
    member.settle();
    sent(member);
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 9 }));
    member.settle();
    expect(sent(member)).toMatchObject([{ type: MsgAppResp, to: 1n, term: 6, reject: true }]);
  });

  test('follows a leader that was elected without it, and votes once it has an entry of that term', () => {
    const member = emptied(VOTER);
    member.raft.step(message(MsgVote, { from: 1n, term: 6, index: 2, logTerm: 5 }));
    const [first, second, own] = [entry(1, 1), entry(2, 5), entry(3, 6)];
    member.raft.step(message(MsgApp, { from: 1n, term: 6, entries: [first, second] }));
    member.settle();
    expect([member.raft.isRejoining, logTerms(member)]).toEqual([true, [1, 5]]);
    member.raft.step(message(MsgApp, { from: 1n, term: 6, index: 2, logTerm: 5, entries: [own] }));
    member.settle();
    expect(member.raft.isRejoining).toBe(false);
    sent(member);
    member.raft.forgetLeader();
    member.raft.step(message(MsgVote, { from: 2n, term: 7, index: 3, logTerm: 6 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: false, term: 7 }]);
  });
});

test('a voter has its log again with a snapshot that an entry of the leader is in, once that is durable', () => {
  const member = emptied(VOTER);
  member.raft.step(message(MsgVote, { from: 1n, term: 6, index: 2, logTerm: 5 }));
  const metadata = { index: 9, term: 6, confState: confState([1n, 2n, 3n]) };
  member.raft.step(message(MsgSnap, { from: 1n, term: 6, snapshot: { data: new Uint8Array(0), metadata } }));
  expect(member.raft.isRejoining).toBe(true);
  member.settle();
  expect(member.raft.isRejoining).toBe(false);
});

test('one of two voters does not vote for a third one, which was removed and does not know it', () => {
  const member = emptied({ isLearner: false, otherOfTwo: 1n });
  for (const term of [6, 8, 10]) member.raft.step(message(MsgVote, { from: 2n, term, index: 2, logTerm: 5 }));
  member.settle();
  expect(sent(member, MsgVoteResp).map(({ reject }) => reject)).toEqual([true, true, true]);
});

test('the other one of two voters has everything: it gets the vote, but in no term in which this one may have voted before', () => {
  const member = emptied({ isLearner: false, otherOfTwo: 1n });
  const ask = (term: number): Message[] => {
    member.raft.step(message(MsgVote, { from: 1n, term, index: 2, logTerm: 5 }));
    member.settle();
    return sent(member, MsgVoteResp);
  };
  expect(ask(6)).toMatchObject([{ reject: true, term: 7 }]);
  expect(ask(8)).toMatchObject([{ reject: false, term: 8 }]);
});

test('the other one of two voters gets no vote where a third one may vote by now', () => {
  // Member 1 has the promotion of member 2 in its log. Members 2 and 3 committed that, and entry 2 without member 1.
  const promotion = encodeAnyConfChange({
    id: 0n,
    type: ConfChangeType.ConfChangeAddNode,
    nodeId: 2n,
    context: new Uint8Array(0),
  });
  const two = { ...confState([1n, 3n]), learners: [2n] };
  const disk = emptyDisk(two);
  disk.hardState = { term: 2, vote: 0n, commit: 0 };
  disk.entries = [{ ...promotion, index: 1, term: 2 }];
  const cluster = new SmallCluster(3, {}, (id) => (id === 1n ? disk : diskWithLog([2, 2], { term: 2, commit: 1 })));
  cluster.members[2] = emptied({ isLearner: false, otherOfTwo: 1n }, two);
  cluster.cutOff.add(2n);
  cluster.elect(1);
  expect(cluster.member(1).raft.role).toBe('follower');
});

test('a learner, which nobody asks for votes, follows the next leader after the one that it sent away', () => {
  const member = emptied({ isLearner: true, otherOfTwo: undefined });
  member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 9 }));
  member.raft.step(message(MsgApp, { from: 2n, term: 6, entries: [entry(1, 6)] }));
  member.settle();
  expect([member.raft.leader, member.raft.isRejoining]).toEqual([2n, false]);
});

test('a write that one member and the emptied one had acknowledged is not given up', () => {
  // Member 1 was away when members 2 and 3 committed entry 2.
  const cluster = new SmallCluster(3, {}, (id) => diskWithLog(id === 1n ? [1] : [1, 2], { term: 2 }));
  cluster.members[2] = emptied(VOTER, confState([1n, 2n, 3n]));
  cluster.cutOff.add(2n);
  cluster.elect(1);
  expect(cluster.member(1).raft.role).toBe('candidate');
  cluster.cutOff.delete(2n);
  // Member 1 has used up its vote of the first term.
  for (let term = 3; term <= 4; term++) cluster.elect(2);
  expect(cluster.members.map(({ raft }) => raft.termAt(2))).toEqual([2, 2, 2]);
  expect(cluster.member(3).raft.isRejoining).toBe(false);
});

describe('a member that joins', () => {
  test('votes, and follows any leader that knows of no log of it', () => {
    const member = emptied(VOTER, confState([1n, 2n, 3n]), false);
    member.raft.step(message(MsgVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: false, term: 5 }]);
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5 }));
    expect([member.raft.leader, member.raft.isRejoining]).toEqual([1n, true]);
    member.raft.step(message(MsgApp, { from: 1n, term: 5, entries: [entry(1, 1), entry(2, 5)] }));
    member.settle();
    expect(member.raft.isRejoining).toBe(false);
  });

  test('may lead, and has lost nothing then', () => {
    const cluster = new SmallCluster(3);
    cluster.members[2] = emptied(VOTER, confState([1n, 2n, 3n]), false);
    cluster.elect(3);
    expect([cluster.member(3).raft.role, cluster.member(3).raft.isRejoining]).toEqual(['leader', false]);
  });

  test('has lost a log where the leader counts on one, and does not vote from then on', () => {
    const noted: number[] = [];
    const onCertain = (): void => void noted.push(sent(member, MsgAppResp).filter(({ term }) => term === 6).length);
    const member: Member = emptied({ ...VOTER, onCertain }, confState([]), false);
    member.raft.step(message(MsgApp, { from: 1n, term: 5, index: 9, logTerm: 5 }));
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 9 }));
    member.settle();
    expect(sent(member, MsgAppResp).at(-1)).toMatchObject({ to: 1n, term: 6, reject: true });
    // Before that answer left: after a restart it must be known, too.
    expect(noted).toEqual([0]);
    member.raft.step(message(MsgVote, { from: 2n, term: 7, index: 9, logTerm: 5 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: true, term: 7 }]);
    member.raft.step(message(MsgHeartbeat, { from: 2n, term: 7 }));
    expect(member.raft.leader).toBe(2n);
  });
});
