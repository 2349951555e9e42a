/** Whether a member that joins has run before. */
import { expect, test } from 'vitest';
import { DataLossCheck } from '#server/peers/data-loss-check.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import type { PeerMembers } from '#server/peers/peer-transport.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const SELF = 9n;
const UNDECIDED = { kind: 'undecided', trusted: new Set() };

function listOf(others: readonly bigint[], isLearner = false): PeerMembers {
  const member = (id: bigint) => ({ id, name: '', peerURLs: [`${id}`], clientURLs: id === SELF ? [] : ['c'] });
  const members = [...others.map((id) => ({ ...member(id), isLearner: false })), { ...member(SELF), isLearner }];
  return { clusterId: 7n, members };
}

function joining(joined: PeerMembers, respond: (id: bigint) => Promise<PeerMembers>, clock = new ManualClock()) {
  const calls = { ...NO_PEERS.calls(undefined), members: ([url]: readonly string[]) => respond(BigInt(url ?? 0)) };
  const check = new DataLossCheck({ memberId: SELF, calls, clock, joined });
  const others = new Map(joined.members.filter(({ id }) => id !== SELF).map(({ id, peerURLs }) => [id, peerURLs]));
  return () => check.poll(others);
}

test.each([
  [1, 1, 'new'],
  [2, 2, 'new'],
  [3, 2, 'new'],
  [4, 3, 'has-run'],
])(
  'with %i other voters, a joining voter or learner needs %i responses to conclude %s, and is new if all respond',
  async (voters, needed, kind) => {
    for (const isLearner of [false, true]) {
      const list = listOf([1n, 2n, 3n, 4n].slice(0, voters), isLearner);
      const withUp = (up: number) =>
        joining(list, (id) => (id <= up ? Promise.resolve(list) : Promise.reject(new Error('down'))));
      expect(await withUp(needed - 1)()).toEqual(UNDECIDED);
      expect(await withUp(needed)()).toEqual({ kind });
      expect(await withUp(voters)()).toEqual({ kind: 'new' });
    }
  },
);

test('a response from another cluster at the same URL leaves the check undecided', async () => {
  const list = listOf([1n]);
  expect(await joining(list, () => Promise.resolve({ ...list, clusterId: 8n }))()).toEqual(UNDECIDED);
});

test('a peer that always takes 1.5 s to respond is eventually counted', async () => {
  const clock = new ManualClock();
  const list = listOf([1n]);
  const poll = joining(list, () => new Promise((resolve) => void clock.after(1500, () => resolve(list))), clock);
  const findings = [];
  for (const waitMs of [500, 1000, 1500]) {
    const finding = poll();
    clock.advance(waitMs);
    findings.push(await finding);
  }
  expect(findings).toEqual([UNDECIDED, UNDECIDED, { kind: 'new' }]);
});

test('the data-loss check stays undecided if the only responding peer has a log but no database, and so lists no members', async () => {
  const progress = { lastIndex: 500, logTerm: 4, appliedIndex: 0 };
  const members = (urls: readonly string[]): Promise<PeerMembers> =>
    urls[0] === '1' ? Promise.resolve({ clusterId: 7n, members: [], progress }) : Promise.reject(new Error('down'));
  const check = new DataLossCheck({
    memberId: SELF,
    calls: { ...NO_PEERS.calls(undefined), members },
    clock: new ManualClock(),
  });
  expect(await check.poll(new Map([1n, 2n].map((id) => [id, [`${id}`]])))).toEqual(UNDECIDED);
});

test('a joining member trusts only the peer with the longest log, and switches to another when that peer loses its entries', async () => {
  const list = listOf([1n, 2n]);
  const lastIndexes = new Map([
    [1n, 40],
    [2n, 30],
  ]);
  const poll = joining(list, (id) =>
    Promise.resolve({ ...list, progress: { lastIndex: lastIndexes.get(id), logTerm: 2, appliedIndex: 20 } }),
  );
  expect(await poll()).toEqual({ kind: 'undecided', trusted: new Set([1n]) });
  lastIndexes.set(1n, 20);
  expect(await poll()).toEqual({ kind: 'undecided', trusted: new Set([2n]) });
});

test("a joining member concludes that it is new if the voters' logs are equal, even if a learner's log is longer", async () => {
  const all = listOf([1n, 2n, 3n]);
  const list = { ...all, members: all.members.map((member) => ({ ...member, isLearner: member.id === 3n })) };
  const poll = joining(list, (id) =>
    Promise.resolve({ ...list, progress: { lastIndex: id === 3n ? 40 : 30, logTerm: 2, appliedIndex: 20 } }),
  );
  expect(await poll()).toEqual({ kind: 'new' });
});

test.each([
  ['a third voter waits', [2n], [], [], 'undecided'],
  ['a third voter rejoins if a change is pending', [2n], [], ['reconfiguring'], 'has-run'],
  ['a fourth voter counts at once', [2n, 3n], [], ['reconfiguring'], 'new'],
  ['a fourth voter rejoins if that voter has missed a removal', [2n, 3n], [4n], [], 'has-run'],
  ['a fourth voter counts if the others are no quorum', [2n, 3n], [4n], ['no-log'], 'new'],
] as const)('beside a lagging voter, %s', async (_, ids, removed, conditions, kind) => {
  const current = { ...listOf([1n, ...ids]), progress: { lastIndex: 40, logTerm: 2, appliedIndex: 40 } };
  const progress = { lastIndex: 30, logTerm: 2, appliedIndex: 20, conditions };
  const lagging = { ...listOf([1n, ...ids, ...removed]), progress };
  expect(await joining(current, (id) => Promise.resolve(id === 1n ? lagging : current))()).toMatchObject({ kind });
});
