import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { MessageType } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { newMessage } from '#core/raft/messages.ts';
import { Raft } from '#core/raft/raft.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { PeerAdmission } from '#server/peers/peer-admission.ts';
import { may, statusOf, type Action, type Condition, type MemberStatus } from '#server/status.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { statusWith } from './support/statuses.ts';

const ACTIONS: Action[] = ['vote', 'lead', 'serve', 'reportReady', 'supplyDatabase', 'offerDatabase', 'offerLog'];

/** What each condition denies on its own. */
const DENIED: Record<Condition, Action[]> = {
  isChecking: ['vote'],
  isUnconfirmed: ['vote'],
  isNew: ['offerLog'],
  isRejoining: ['vote', 'lead', 'offerLog'],
  awaitsSnapshot: ['lead', 'supplyDatabase', 'offerDatabase'],
  awaitsState: ['lead', 'supplyDatabase', 'offerDatabase'],
  lacksData: ['lead', 'supplyDatabase', 'offerDatabase'],
  isInDoubt: ['supplyDatabase', 'offerDatabase'],
  isDiffering: [],
  isUnreadable: ['offerDatabase', 'offerLog'],
  isDamaged: ['lead', 'reportReady', 'supplyDatabase', 'offerDatabase', 'offerLog'],
  isStalled: ['lead', 'serve', 'reportReady', 'supplyDatabase', 'offerDatabase'],
  isWalDeleted: ACTIONS,
};
const CONDITIONS = Object.keys(DENIED) as Condition[];

function deniedIn(status: MemberStatus): Action[] {
  return ACTIONS.filter((action) => !may(status, action));
}

describe('permissions', () => {
  test('a member without a condition may do everything', () => {
    expect(deniedIn(statusWith())).toEqual([]);
  });

  test.each(Object.entries(DENIED))('%s denies %j', (condition, denied) => {
    expect(deniedIn(statusWith(condition as Condition))).toEqual(denied);
  });

  test('a stalled sole voter leads and serves, but does not report ready', () => {
    expect(deniedIn(statusWith('isStalled', 'isSoleVoter'))).toEqual([
      'reportReady',
      'supplyDatabase',
      'offerDatabase',
    ]);
  });

  test('a damaged sole voter does not lead', () => {
    expect(may(statusWith('isStalled', 'isDamaged', 'isSoleVoter'), 'lead')).toBe(false);
  });

  test('no combination of conditions offers a database that the member would refuse to supply', () => {
    const combinations = Array.from({ length: 2 ** CONDITIONS.length }, (_, bits) =>
      statusWith(...CONDITIONS.filter((__, at) => (bits >> at) % 2 === 1)),
    );
    expect(combinations.filter((status) => may(status, 'offerDatabase') && !may(status, 'supplyDatabase'))).toEqual([]);
  });
});

/** Member 1 of three voters in one condition. Raft and PeerAdmission are real, and no peer responds to a call. */
function memberIn(condition: Condition | 'normal'): { status: MemberStatus; votes: () => boolean; raft: Raft } {
  const is = (...any: Condition[]): boolean => any.some((each) => each === condition);
  const raft = new Raft({
    id: 1n,
    electionTicks: 10,
    heartbeatTicks: 1,
    newRejoinEntry: () => Uint8Array.of(1),
    random: new SeededRandom(1),
    preVote: true,
    checkQuorum: true,
    maxSizePerMessageBytes: 1024,
    inflightMessagesMax: 1,
    inflightBytesMax: 1024,
    uncommittedBytesMax: 1024,
    initial: {
      hardState: { term: 0, vote: 0n, commit: 0 },
      confState: { voters: [1n, 2n, 3n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
      snapshot: { index: 0, term: 0 },
      entries: [],
      applied: 0,
      awaitsSnapshot: is('awaitsSnapshot', 'awaitsState'),
    },
    rejoining: is('isNew', 'isRejoining') ? { isCertain: is('isRejoining') } : undefined,
  });
  if (is('lacksData')) raft.neverLead('lacks-data');
  if (is('isDamaged')) raft.neverLead('damaged');
  if (is('isStalled')) raft.setDiskHealth('stalled');
  const admission = is('isChecking', 'isUnconfirmed')
    ? new PeerAdmission({
        memberId: 1n,
        others: new Map([2n, 3n].map((id) => [id, []])),
        laterUrls: () => undefined,
        isRestored: is('isUnconfirmed'),
        hasNeverSeenLeader: is('isChecking'),
        appliedIndex: () => 0,
        isOver: () => false,
        hash: () => Promise.resolve({ hash: 1, hashRevision: 1, compactRevision: 0, revision: 1 }),
        calls: NO_PEERS.calls(undefined),
        deliver: (message) => raft.step(message),
        onFatal: () => {},
        clock: new ManualClock(),
        logger: silentLogger,
      })
    : undefined;
  const votes = (): boolean => {
    const request = { ...newMessage(MessageType.MsgVote, 1n), from: 2n, term: 5, index: 9, logTerm: 4 };
    if (admission === undefined) raft.step(request);
    else admission.take(request);
    return raft.status().vote === 2n;
  };
  const others = condition === 'normal' ? statusWith() : statusWith(condition);
  return { status: statusOf({ raft, admission, node: others, disk: others, integrity: others }), votes, raft };
}

describe.each([...CONDITIONS, 'normal' as const])('a member in the condition %s', (condition) => {
  test('has a status with only that condition', () => {
    expect(memberIn(condition).status).toEqual(condition === 'normal' ? statusWith() : statusWith(condition));
  });

  // RaftNode enforces this one, and deleted-wal.long.test.ts checks that.
  if (condition === 'isWalDeleted') return;

  test('grants a vote exactly if its status permits voting', () => {
    const { status, votes } = memberIn(condition);
    expect(votes()).toBe(may(status, 'vote'));
  });

  test('campaigns exactly if its status permits leading', () => {
    const { status, raft } = memberIn(condition);
    expect(raft.campaign()).toBe(may(status, 'lead'));
  });
});
