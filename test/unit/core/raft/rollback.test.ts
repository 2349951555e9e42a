/** A member whose disk was replaced by an older copy, while a leader remembers what it acknowledged. */
import { describe, expect, test } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { confState, emptyDisk, Member } from './support/member.ts';
import { diskWithLog, entry, message, sent } from './support/small-cluster.ts';

const { MsgApp, MsgAppResp, MsgHeartbeat, MsgVote, MsgVoteResp } = MessageType;

/** Entry 1 is committed. Entries 2 and 3 are of term 2, and the member voted for member 1 in `term`. */
function rolledBack(term: number, rejoining?: RejoiningOptions): { member: Member; recorded: number[] } {
  const disk = diskWithLog([1, 2, 2], { term });
  disk.hardState = { term, vote: 1n, commit: 1 };
  const recorded: number[] = [];
  return { member: new Member(3n, disk, { onRollback: (at) => recorded.push(at), rejoining }), recorded };
}

function accepted(member: Member): number[] {
  member.settle();
  return sent(member, MsgAppResp).flatMap(({ reject, index }) => (reject || index === 0 ? [] : [index]));
}

describe('a member detects that its disk was rolled back', () => {
  test.each([
    ['by a commit index beyond the log', 2, [message(MsgHeartbeat, { from: 1n, term: 2, commit: 4 })]],
    [
      'by a commit index of a term that the disk never saw',
      2,
      [message(MsgHeartbeat, { from: 1n, term: 3, commit: 3 })],
    ],
    [
      'by an acknowledged entry that the log has in another term',
      3,
      [
        message(MsgHeartbeat, { from: 1n, term: 3, commit: 3 }),
        message(MsgApp, { from: 1n, term: 3, index: 3, logTerm: 3, commit: 3 }),
      ],
    ],
  ])('%s', (_, term, messages) => {
    const { member, recorded } = rolledBack(term);
    for (const each of messages) member.raft.step(each);
    const leaderTerm = messages[0]?.term ?? 0;
    expect(accepted(member)).toEqual([]);
    expect(recorded).toEqual([leaderTerm]);
    // The replaced entries are not committed, and the leader is made to step down.
    expect(member.raft).toMatchObject({ isRejoining: true, committed: 1, term: leaderTerm + 1 });
    member.raft.step(message(MsgVote, { from: 2n, term: 9, index: 9, logTerm: 8 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: true }]);
  });
});

test('a member that is only behind is not treated as rolled back', () => {
  const { member, recorded } = rolledBack(2);
  member.raft.step(message(MsgHeartbeat, { from: 2n, term: 3, commit: 0 }));
  member.raft.step(message(MsgApp, { from: 2n, term: 3, index: 7, logTerm: 3, commit: 7 }));
  member.raft.step(message(MsgApp, { from: 2n, term: 3, index: 2, logTerm: 2, entries: [entry(3, 3)] }));
  member.raft.step(message(MsgHeartbeat, { from: 2n, term: 3, commit: 3 }));
  expect([accepted(member), recorded, member.raft.committed]).toEqual([[3], [], 3]);
});

test("a rolled-back member that restarts acknowledges no append of the rollback's term, and rejoins with an entry of a later leader", () => {
  const { member } = rolledBack(2, { isCertain: true, isLearner: false, otherOfTwo: undefined, rollbackTerm: 2 });
  member.raft.step(message(MsgApp, { from: 1n, term: 2, index: 3, logTerm: 2 }));
  expect([accepted(member), member.raft.isRejoining]).toEqual([[], true]);
  member.raft.step(message(MsgVote, { from: 1n, term: 4, index: 3, logTerm: 2 }));
  member.raft.step(message(MsgApp, { from: 1n, term: 4, index: 3, logTerm: 2, entries: [entry(4, 4)] }));
  expect([accepted(member), member.raft.isRejoining]).toEqual([[4], false]);
});

test.each([
  ['the other of two voters gets', 1n, false],
  ['one of three voters does not get', undefined, true],
])(
  'after a member discarded an intact log, %s its vote with a log shorter than the discarded one',
  (_, otherOfTwo, reject) => {
    const discardedEnd = { index: 9, term: 2 };
    const { member } = rolledBack(2, { isCertain: true, isLearner: false, otherOfTwo, rollbackTerm: 2, discardedEnd });
    member.raft.step(message(MsgVote, { from: 1n, term: 3, index: 5, logTerm: 2 }));
    member.settle();
    expect(sent(member, MsgVoteResp)).toMatchObject([{ reject }]);
  },
);

test.each([
  ['ignores its own uncommitted entries', [1n, 3n], 2, false],
  ['refuses a log that lacks an entry that it has committed', [1n, 3n], 0, true],
  ['refuses a shorter log if it knows a third voter', [1n, 2n, 3n], 2, true],
])('in a vote for the other of two voters, a rolled-back member %s', (_, voters, index, reject) => {
  const disk = emptyDisk(confState(voters));
  disk.entries = [entry(1, 1), entry(2, 2), entry(3, 2)];
  disk.hardState = { term: 2, vote: 1n, commit: 1 };
  const member = new Member(3n, disk, {
    rejoining: { isCertain: true, isLearner: false, otherOfTwo: 1n, rollbackTerm: 2 },
  });
  for (const term of [3, 5]) member.raft.step(message(MsgVote, { from: 1n, term, index, logTerm: index }));
  member.settle();
  expect(sent(member, MsgVoteResp)).toMatchObject([{ reject: true }, { reject }]);
});
