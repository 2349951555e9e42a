/** Whether a member that joins has run before. */
import { expect, test } from 'vitest';
import { DataLossCheck } from '#server/peers/data-loss-check.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import type { PeerCondition, PeerMembers } from '#server/peers/peer-transport.ts';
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
  [1, 1],
  [2, 2],
  [3, 2],
  [4, 3],
])('with %i other voters, a joining voter or learner is new once %i have responded', async (voters, needed) => {
  for (const isLearner of [false, true]) {
    const list = listOf([1n, 2n, 3n, 4n].slice(0, voters), isLearner);
    const withUp = (up: number) =>
      joining(list, (id) => (id <= up ? Promise.resolve(list) : Promise.reject(new Error('down'))));
    expect(await withUp(needed - 1)()).toEqual(UNDECIDED);
    expect(await withUp(needed)()).toEqual({ kind: 'new' });
  }
});

test.each([
  ['counts if the leader responds', [3, 1n], [3, 1n], 'new'],
  ['waits if the silent voter leads', [3, 4n], [3, 4n], 'undecided'],
  ['waits during an election', [3, 0n], [3, 0n], 'undecided'],
  ['waits if the responding leader is deposed', [3, 1n], [4, 0n], 'undecided'],
  ['counts if the others follow a responding leader that reports no term', undefined, [3, 1n], 'new'],
] as const)('beside a silent voter, a fifth voter %s', async (_, first, others, kind) => {
  const list = listOf([1n, 2n, 3n, 4n]);
  const poll = joining(list, (id) => {
    const view = id === 1n ? first : others;
    const leadership = view && { term: view[0], leader: view[1], appendedIndex: 40 };
    const progress = { lastIndex: 40, logTerm: 3, appliedIndex: 40, leadership };
    return id === 4n ? Promise.reject(new Error('down')) : Promise.resolve({ ...list, progress });
  });
  expect(await poll()).toMatchObject({ kind });
});

test('a joining member waits until the entries that the leader had sent are durable, but not for later ones', async () => {
  const list = listOf([1n, 2n]);
  let lastIndex = 40;
  const poll = joining(list, (id) => {
    const leadership = { term: 2, leader: 1n, appendedIndex: id === 1n ? lastIndex + 1 : lastIndex };
    return Promise.resolve({ ...list, progress: { lastIndex, logTerm: 2, appliedIndex: 40, leadership } });
  });
  expect(await poll()).toEqual(UNDECIDED);
  lastIndex++;
  expect(await poll()).toEqual({ kind: 'new' });
});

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

function lagging(current: readonly bigint[], removed: readonly bigint[], leader: bigint, conditions = {}) {
  const responseOf = (id: bigint): PeerMembers => {
    const lastIndex = id === 1n ? 30 : 40;
    const leadership = { term: 2, leader, appendedIndex: lastIndex };
    const reported = (conditions as Record<string, PeerCondition[]>)[`${id}`];
    const progress = { lastIndex, logTerm: 2, appliedIndex: lastIndex - 10, leadership, conditions: reported };
    return { ...listOf(id === 1n ? [...current, ...removed] : current), progress };
  };
  return joining(listOf(current), (id) => Promise.resolve(responseOf(id)))();
}

test.each([
  ['waits', 0n, {}, 'undecided'],
  ['waits if a pending change removes no voter', 0n, { 2: ['reconfiguring'] }, 'undecided'],
  ['waits if only that voter has a removal pending', 0n, { 1: ['shrinking'] }, 'undecided'],
  ['waits if the leader has a removal pending', 2n, { 2: ['shrinking'] }, 'undecided'],
  ['rejoins if the only possible leader has a removal pending', 0n, { 2: ['shrinking'] }, 'has-run'],
])('beside a lagging voter, a third voter %s', async (_, leader, conditions, kind) => {
  expect(await lagging([1n, 2n], [], leader, conditions)).toMatchObject({ kind });
});

test.each([
  ['counts at once', [], {}, 'new'],
  ['waits if that voter has missed a removal', [4n], {}, 'undecided'],
  ['counts if the others are no quorum', [4n], { 1: ['no-log'] }, 'new'],
])('beside a lagging voter, a fourth voter %s', async (_, removed, conditions, kind) => {
  expect(await lagging([1n, 2n, 3n], removed, 0n, conditions)).toMatchObject({ kind });
});
