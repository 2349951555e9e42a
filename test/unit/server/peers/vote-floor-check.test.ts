/** A new member repeats its data-loss check while no leader is elected. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { LogPosition } from '#core/raft/types.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { VoteFloorCheck } from '#server/peers/vote-floor-check.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const SELF = 9n;
const memberOf = (id: bigint) => ({ id, name: '', peerURLs: [`${id}`], clientURLs: ['c'], isLearner: false });

/** Only member 1 responds. The member has restarted, so it knows only the peers that it has applied. */
function restarted(voters: readonly bigint[], hearsLeader = false, applied: readonly bigint[] = []) {
  const clock = new ManualClock();
  const lowered: (LogPosition | undefined)[] = [];
  const progress = { lastIndex: 30, logTerm: 2, appliedIndex: 30 };
  const members = ([url]: readonly string[]) =>
    url === '1'
      ? Promise.resolve({ clusterId: 7n, members: voters.map(memberOf), progress })
      : Promise.reject(new Error('down'));
  const check = new VoteFloorCheck({
    raft: {
      id: SELF,
      hearsLeader,
      hasLostLog: false,
      isCatchingUp: true,
      voteFloor: { index: 40, term: 2 },
      lowerVoteFloor: (floor) => void lowered.push(floor),
    },
    clusterId: 7n,
    contacts: [],
    members: () => applied.map(memberOf),
    transport: { remoteUrls: (id) => [`${id}`] },
    calls: { ...NO_PEERS.calls(undefined), members },
    electionMs: 1000,
    clock,
  });
  check.start();
  const elapse = async () => {
    clock.advance(1000);
    await setImmediate();
    return lowered;
  };
  return { check, elapse };
}

test('it asks a peer that has dialled it, and lowers the floor although that peer lists its client URLs', async () => {
  const { check, elapse } = restarted([1n, SELF]);
  expect(await elapse()).toEqual([]);
  check.dialedBy(1n);
  expect(await elapse()).toEqual([{ index: 30, term: 2 }]);
  check.stop();
  expect(await elapse()).toHaveLength(1);
});

test('it uses its own member list if the other of two voters has lost its data', async () => {
  expect(await restarted([], false, [1n, SELF]).elapse()).toEqual([{ index: 30, term: 2 }]);
});

test.each([
  ['a quorum could exclude the responding peers', [1n, 2n, SELF], false],
  ['no responding peer lists the member', [1n], false],
  ['it hears a leader', [1n, SELF], true],
])('it keeps the floor if %s', async (_, voters, hearsLeader) => {
  const { check, elapse } = restarted(voters, hearsLeader);
  check.dialedBy(1n);
  expect(await elapse()).toEqual([]);
});
