/** A member that restarts under its old ID after it has lost its log. */
import { describe, expect, test } from 'vitest';
import { ConfChangeType, MessageType, type Message } from '#core/gen/raftpb.ts';
import { encodeAnyConfChange } from '#core/raft/conf-change.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { confState, emptyDisk, Member } from './support/member.ts';
import { diskWithLog, entry, logTerms, message, sent, SmallCluster } from './support/small-cluster.ts';

const { MsgApp, MsgAppResp, MsgHeartbeat, MsgPreVote, MsgSnap, MsgVote, MsgVoteResp } = MessageType;
const LEAST = { below: (): number => 0, fraction: (): number => 0 };

function memberWithoutLog(
  options: Omit<RejoiningOptions, 'isCertain'>,
  conf = confState([]),
  isCertain = true,
): Member {
  return new Member(3n, emptyDisk(conf), { random: LEAST, rejoining: { isCertain, ...options } });
}

const VOTER = { isLearner: false, otherOfTwo: undefined };

describe('a voter that lost its log', () => {
  test('rejects all vote requests, and persists a vote for itself in that term', () => {
    const member = memberWithoutLog(VOTER);
    member.raft.step(message(MsgPreVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.raft.step(message(MsgVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.settle();
    expect(sent(member).map(({ reject }) => reject)).toEqual([true, true]);
    expect(member.disk.hardState).toMatchObject({ term: 5, vote: 3n });
    expect(member.raft.campaign()).toBe(false);
  });

  test('rejects the current leader with a higher term to depose it, and ignores a next leader whose election it did not see', () => {
    const member = memberWithoutLog(VOTER);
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

  test('deposes a leader that assumes the lost entries, even after a stale vote request for that term', () => {
    const member = memberWithoutLog(VOTER);
    member.raft.step(message(MsgVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 0 }));
    expect(member.raft.leader).toBe(1n);
    member.settle();
    sent(member);
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 9 }));
    member.settle();
    expect(sent(member)).toMatchObject([{ type: MsgAppResp, to: 1n, term: 6, reject: true }]);
  });

  test("follows a leader whose vote request it saw after the loss, and votes again once it has an entry of that leader's term", () => {
    const member = memberWithoutLog(VOTER);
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

test("a voter that lost its log stops rejoining once a snapshot of the new leader's term is durable", () => {
  const member = memberWithoutLog(VOTER);
  member.raft.step(message(MsgVote, { from: 1n, term: 6, index: 2, logTerm: 5 }));
  const metadata = { index: 9, term: 6, confState: confState([1n, 2n, 3n]) };
  member.raft.step(message(MsgSnap, { from: 1n, term: 6, snapshot: { data: new Uint8Array(0), metadata } }));
  expect(member.raft.isRejoining).toBe(true);
  member.settle();
  expect(member.raft.isRejoining).toBe(false);
});

test('one of two voters that lost its log rejects vote requests from any member but the other voter', () => {
  const member = memberWithoutLog({ isLearner: false, otherOfTwo: 1n });
  for (const term of [6, 8, 10]) member.raft.step(message(MsgVote, { from: 2n, term, index: 2, logTerm: 5 }));
  member.settle();
  expect(sent(member, MsgVoteResp).map(({ reject }) => reject)).toEqual([true, true, true]);
});

test("one of two voters that lost its log rejects the other's first vote request with a higher term, and grants one in a later term", () => {
  const member = memberWithoutLog({ isLearner: false, otherOfTwo: 1n });
  const requestVote = (term: number): Message[] => {
    member.raft.step(message(MsgVote, { from: 1n, term, index: 2, logTerm: 5 }));
    member.settle();
    return sent(member, MsgVoteResp);
  };
  expect(requestVote(6)).toMatchObject([{ reject: true, term: 7 }]);
  expect(requestVote(8)).toMatchObject([{ reject: false, term: 8 }]);
});

test('one of two voters that lost its log does not elect the other while that one has an uncommitted promotion of a third member', () => {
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
  cluster.members[2] = memberWithoutLog({ isLearner: false, otherOfTwo: 1n }, two);
  cluster.cutOff.add(2n);
  cluster.elect(1);
  expect(cluster.member(1).raft.role).toBe('follower');
});

test('a learner that lost its log follows the leader of the next term, and stops rejoining once it has an entry of that term', () => {
  const member = memberWithoutLog({ isLearner: true, otherOfTwo: undefined });
  member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 9 }));
  member.raft.step(message(MsgApp, { from: 2n, term: 6, entries: [entry(1, 6)] }));
  member.settle();
  expect([member.raft.leader, member.raft.isRejoining]).toEqual([2n, false]);
});

test('a voter that lost its log does not help to elect a candidate that lacks a committed entry, and later recovers that entry', () => {
  // Member 1 was down when members 2 and 3 committed entry 2.
  const cluster = new SmallCluster(3, {}, (id) => diskWithLog(id === 1n ? [1] : [1, 2], { term: 2 }));
  cluster.members[2] = memberWithoutLog(VOTER, confState([1n, 2n, 3n]));
  cluster.cutOff.add(2n);
  cluster.elect(1);
  expect(cluster.member(1).raft.role).toBe('candidate');
  cluster.cutOff.delete(2n);
  // Member 1 has used up its vote of the first term.
  for (let term = 3; term <= 4; term++) cluster.elect(2);
  expect(cluster.members.map(({ raft }) => raft.termAt(2))).toEqual([2, 2, 2]);
  expect(cluster.member(3).raft.isRejoining).toBe(false);
});

describe('a joining member that may have run before', () => {
  test('votes, and follows a leader that assumes no earlier log on it', () => {
    const member = memberWithoutLog(VOTER, confState([1n, 2n, 3n]), false);
    member.raft.step(message(MsgVote, { from: 1n, term: 5, index: 9, logTerm: 4 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: false, term: 5 }]);
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5 }));
    expect([member.raft.leader, member.raft.isRejoining]).toEqual([1n, true]);
    member.raft.step(message(MsgApp, { from: 1n, term: 5, entries: [entry(1, 1), entry(2, 5)] }));
    member.settle();
    expect(member.raft.isRejoining).toBe(false);
  });

  test('can become leader, which ends its rejoining state', () => {
    const cluster = new SmallCluster(3);
    cluster.members[2] = memberWithoutLog(VOTER, confState([1n, 2n, 3n]), false);
    cluster.elect(3);
    expect([cluster.member(3).raft.role, cluster.member(3).raft.isRejoining]).toEqual(['leader', false]);
  });

  test('stops voting once a leader assumes entries that it does not have', () => {
    const noted: number[] = [];
    const onCertain = (): void => void noted.push(sent(member, MsgAppResp).filter(({ term }) => term === 6).length);
    const member: Member = memberWithoutLog({ ...VOTER, onCertain }, confState([]), false);
    member.raft.step(message(MsgApp, { from: 1n, term: 5, index: 9, logTerm: 5 }));
    member.raft.step(message(MsgHeartbeat, { from: 1n, term: 5, commit: 9 }));
    member.settle();
    expect(sent(member, MsgAppResp).at(-1)).toMatchObject({ to: 1n, term: 6, reject: true });
    // The loss is recorded before the response is sent, so that it survives a restart.
    expect(noted).toEqual([0]);
    member.raft.step(message(MsgVote, { from: 2n, term: 7, index: 9, logTerm: 5 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: true, term: 7 }]);
    member.raft.step(message(MsgHeartbeat, { from: 2n, term: 7 }));
    expect(member.raft.leader).toBe(2n);
  });
});
