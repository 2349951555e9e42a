/**
 * Backups written by members that change leadership, pause and resume, into a store that fails, loses responses and is
 * sometimes unreachable.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { newestChain } from '#adapters/backup/catalog.ts';
import { contenders, newestRestorable, readHistories } from '#adapters/backup/histories.ts';
import { supersede } from '#adapters/backup/lineage.ts';
import { ObjectMissing } from '#adapters/backup/object-store.ts';
import { chainEntries, listBackup } from '#adapters/backup/read-chain.ts';
import { findTarget } from '#adapters/backup/target.ts';
import { SeededRandom } from '#core/base/random.ts';
import { listBackups } from '#tools/cli/data/list-backups.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { campaignSeed, sampleSize } from '../../../support/test-length.ts';
import { until } from '../../../support/until.ts';
import { ClockRig } from './clock-rig.ts';
import { MemoryStore } from './memory-store.ts';
import { History, TestMember } from './test-member.ts';

const call = { signal: new AbortController().signal };

/** Checks that every chain holds exactly what was committed. Resolves to the last index of the newest state. */
async function checkAll(store: MemoryStore, histories: readonly History[]): Promise<number> {
  const { lines } = await listBackups({ store, key: undefined, check: true, url: 'URL' });
  expect(lines.filter(({ state }) => state !== 'ok')).toEqual([]);
  for (let triesLeft = 20; ; triesLeft--) {
    try {
      return await checkListed(store, histories);
    } catch (error) {
      // What was listed may have been merged since.
      if (!(error instanceof ObjectMissing) || triesLeft === 0) throw error;
    }
  }
}

async function checkListed(store: MemoryStore, histories: readonly History[]): Promise<number> {
  const generations = await listBackup({ store, ...call });
  for (const [i, generation] of generations.entries()) {
    const chain = newestChain(generation);
    if (chain === undefined) continue;
    const entries = [];
    for await (const some of chainEntries({ store, key: undefined, ...call }, chain)) entries.push(...some);
    const first = chain.snapshot.end.index;
    const history = (histories[i] ?? histories[0]) as History;
    expect(entries.map(text)).toEqual(history.entries.slice(first, chain.end.index).map(text));
  }
  return newestRestorable(readHistories(generations))?.end.index ?? 0;
}

function text({ index, term, data }: Entry): string {
  return `${index} ${term} ${Buffer.from(data).toString()}`;
}

const SEEDS = Number(process.env['SEEDS'] ?? sampleSize(6));
const FIRST = campaignSeed('backup writer', 1);

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))(
  'the backup holds exactly the committed entries under random faults and leader changes, seed %i',
  async (seed) => {
    const random = new SeededRandom(seed);
    const store = new MemoryStore(random);
    const history = new History('a');
    const members = [1, 2, 3].map(() => new TestMember(history, store));
    const lead = (): void => (members[random.below(3)] as TestMember).lead();
    history.commit();
    lead();
    // Two leaders without an existing backup would each begin a generation.
    await until('a first backup', () => store.whileWhole(async () => (await checkAll(store, [history])) > 0));
    for (let step = 0; step < 250; step++) {
      for (let i = random.below(20); i > 0; i--) history.commit();
      for (const member of members) if (random.below(4) > 0) member.apply();
      if (random.below(25) === 0) lead();
      if (random.below(30) === 0) store.isAway = !store.isAway;
      if (seed % 2 === 0 && random.below(80) === 0) for (const member of members) member.releasedIndex = history.last;
      await sleep(random.below(6));
      if (step % 50 === 49) await store.whileWhole(() => checkAll(store, [history]));
    }
    store.heal();
    lead();
    for (const member of members) member.apply();
    await until('the last entry in the backup', async () => (await checkAll(store, [history])) === history.last);
    await until(
      'one history',
      async () => contenders(readHistories(await listBackup({ store, ...call }))).length === 1,
    );
    for (const { writer } of members) await writer.stop();
    // Only a leader that cannot verify that a backup is its own cluster's begins another generation.
    if (seed % 2 === 1) expect((await listBackup({ store, ...call })).length).toBe(1);
    expect(store.size).toBeLessThan(150);
  },
);

test('a cluster with the same members and another history begins its own generation', async () => {
  const store = new MemoryStore(new SeededRandom(1));
  store.heal();
  const histories = [new History('a'), new History('b')];
  for (const [i, history] of histories.entries()) {
    for (let count = 0; count < 20 + i; count++) history.commit();
    const member = new TestMember(history, store);
    member.lead();
    await until('the last entry in the backup', async () => (await checkAll(store, histories)) === history.last);
    await member.writer.stop();
  }
  expect((await listBackup({ store, ...call })).length).toBe(2);
});

test('a re-elected leader continues the generation that another leader began meanwhile', async () => {
  const store = new MemoryStore(new SeededRandom(1));
  store.heal();
  const history = new History('a');
  const [first, second] = [new TestMember(history, store), new TestMember(history, store)];
  const lead = async (member: TestMember): Promise<void> => {
    history.commit();
    member.lead();
    await until('the last entry in the backup', async () => (await checkAll(store, [history])) === history.last);
  };
  await lead(first);
  // It can no longer verify that the backup is its own cluster's.
  second.releasedIndex = history.last + 1;
  await lead(second);
  expect((await listBackup({ store, ...call })).length).toBe(2);
  await lead(first);
  for (const { writer } of [first, second]) await writer.stop();
});

test("a restore chooses the restored cluster's generation, even if the earlier cluster's clock was an hour ahead", async () => {
  const store = new MemoryStore(new SeededRandom(1));
  store.heal();
  const ahead = new NodeClock();
  ahead.wallMs = () => Date.now() + 3_600_000;
  for (const clock of [ahead, new NodeClock()]) {
    const history = new History(clock === ahead ? 'a' : 'b');
    for (let count = 0; count < 20; count++) history.commit();
    const settings = { keepMs: 7_200_000, snapshotMs: 7_200_000 };
    const member = new TestMember(history, store, {
      clock,
      settings,
      superseded: supersede(await listBackup({ store, ...call })),
    });
    member.lead();
    await until('a complete backup', () => Promise.resolve(member.writer.snapshotTimeSeconds > 0));
    await member.writer.stop();
  }
  const generations = await listBackup({ store, ...call });
  expect(generations).toHaveLength(2);
  expect(findTarget(generations, {}).generation).toBe(generations[1]);
});

test('behindSeconds reports how far the backup lags, and grows during an outage', async () => {
  const store = new MemoryStore(new SeededRandom(1));
  store.heal();
  const history = new History('a');
  history.commit();
  const member = new TestMember(history, store);
  member.apply();
  expect([member.writer.isWriting, member.writer.behindSeconds]).toEqual([false, 0]);
  member.lead();
  const { writer } = member;
  await until('a complete backup', () => Promise.resolve(writer.snapshotTimeSeconds > 0 && writer.behindSeconds === 0));
  store.isAway = true;
  history.commit();
  member.apply();
  await until('a growing lag', () => Promise.resolve(writer.behindSeconds > 0.1 && writer.totals.failures > 1));
  store.isAway = false;
  await until('a complete backup again', () => Promise.resolve(writer.behindSeconds === 0));
  history.commit();
  member.apply();
  await writer.stop();
  expect(await checkAll(store, [history])).toBe(history.last);
});

test('behindSeconds grows while the leader cannot apply committed entries', async () => {
  const rig = new ClockRig(1000);
  const member = rig.lead({ offsetMs: 0 });
  await rig.write(3000);
  expect(member.writer.behindSeconds).toBe(0);
  rig.history.commit();
  await rig.idle(30_000);
  expect(member.writer.behindSeconds).toBe(30);
  await rig.write(1000);
  expect(member.writer.behindSeconds).toBe(0);

  const successor = rig.start({ offsetMs: 0 });
  successor.elect();
  member.apply();
  await rig.idle(30_000);
  expect([member.writer.behindSeconds, successor.writer.behindSeconds]).toEqual([0, 30]);
});

test('behindSeconds does not exceed the apply lag of a leader under load', async () => {
  const rig = new ClockRig(1000);
  const member = rig.lead({ offsetMs: 0 });
  for (let second = 0; second < 30; second++) {
    member.apply();
    rig.history.commit();
    await rig.idle(1000);
  }
  expect(member.writer.behindSeconds).toBe(1);
});

test('the backup never gets ahead of the WAL, and continues without a gap', async () => {
  const store = new MemoryStore(new SeededRandom(1));
  store.heal();
  const history = new History('a');
  const member = new TestMember(history, store, { settings: { snapshotMs: 60_000 } });
  const isComplete = async (): Promise<boolean> => (await checkAll(store, [history])) === history.last;
  history.commit();
  member.lead();
  await until('a first backup', isComplete);
  member.durableIndex = history.last;
  history.commit();
  member.apply();
  await until('an attempt has failed', () => Promise.resolve(member.writer.totals.failures > 0));
  expect(await checkAll(store, [history])).toBe(member.durableIndex);
  member.durableIndex = history.last;
  await until('the backup has caught up', isComplete);
  await member.writer.stop();
  expect(member.writer.totals.snapshots).toBe(1);
});
