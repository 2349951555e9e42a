/** A member whose disk was replaced by an older copy, while a leader remembers what it acknowledged. */
import { describe, expect, test } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import { isAbstention } from '#core/raft/messages.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { Member } from './support/member.ts';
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
    expect(member.raft).toMatchObject({ isCatchingUp: true, committed: 1, term: leaderTerm + 1 });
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

test('a rolled-back member that restarts does not acknowledge the uncommitted entries of its older log', () => {
  const { member } = rolledBack(2, { isCertain: true, rollbackTerm: 2 });
  member.raft.step(message(MsgApp, { from: 1n, term: 2, index: 3, logTerm: 2, commit: 1 }));
  expect([accepted(member), member.raft.hasLostLog]).toEqual([[1], true]);
});

const DISCARDED = { isCertain: true, rollbackTerm: 2, discardedEnd: { index: 9, term: 2 } };

test.each([
  ['votes for a log as long as the discarded one', 9, { reject: false, abstains: false }],
  ['abstains for a shorter log', 5, { reject: true, abstains: true }],
  ['refuses a log that lacks an entry that it has committed', 0, { reject: true, abstains: false }],
])('a member that discarded an intact log %s', (_, index, expected) => {
  const { member } = rolledBack(2, DISCARDED);
  member.raft.step(message(MsgVote, { from: 1n, term: 3, index, logTerm: 2 }));
  member.settle();
  expect(sent(member).map((each) => ({ reject: each.reject, abstains: isAbstention(each) }))).toEqual([expected]);
});

test('a member that discarded an intact log, and restarts with its replacement, has caught up at the next heartbeat', () => {
  const { member } = rolledBack(2, { ...DISCARDED, rollbackTerm: 1 });
  member.raft.step(message(MsgHeartbeat, { from: 1n, term: 2, commit: 1 }));
  member.settle();
  expect(member.raft.isCatchingUp).toBe(false);
});

test('a member that discarded an intact log loses its vote if a later leader reveals a rollback', () => {
  const { member, recorded } = rolledBack(2, DISCARDED);
  for (const term of [2, 4]) member.raft.step(message(MsgHeartbeat, { from: 1n, term, commit: 9 }));
  member.raft.step(message(MsgVote, { from: 1n, term: 6, index: 9, logTerm: 2 }));
  member.settle();
  expect([recorded, sent(member, MsgVoteResp)]).toMatchObject([[4], [{ reject: true }]]);
});
