/** What real writers record about their histories, and what a restore and retention then do. */
import { describe, expect, test } from 'vitest';
import { isUnused } from '#adapters/backup/catalog.ts';
import { gapsOf } from '#adapters/backup/gaps.ts';
import { contenders, readHistories } from '#adapters/backup/histories.ts';
import { BEGIN_ANEW, closureText, DISMISSED } from '#adapters/backup/history-records.ts';
import { findConflict, supersede } from '#adapters/backup/lineage.ts';
import { clusterTagOf } from '#adapters/backup/names.ts';
import { findTarget, RivalHistories } from '#adapters/backup/target.ts';
import { ancestryOf } from '#member/restore/ancestry.ts';
import { planRestore, refuseFuture } from '#member/restore/restore-plan.ts';
import { ClockRig, SECOND_MS } from './clock-rig.ts';
import { History, type TestMember, type TestMemberOptions } from './test-member.ts';

const MACHINE = { offsetMs: 0 };
const KEEP_MS = 20 * SECOND_MS;
const KEY = '0123456789abcdef';

function newRig(): ClockRig {
  return new ClockRig(SECOND_MS, { keepMs: KEEP_MS, snapshotMs: 5 * SECOND_MS, mergeMs: 4 * SECOND_MS });
}

/** Runs a sole member of the rig's cluster, and stops it. */
async function run(rig: ClockRig, options: TestMemberOptions = {}, forMs = 3 * SECOND_MS): Promise<TestMember> {
  const member = rig.lead(MACHINE, options);
  await rig.write(forMs);
  await rig.stop(member);
  return member;
}

/** Another cluster with the same ID takes over. */
function replaceCluster(rig: ClockRig, entries = 0): History {
  const former = rig.history;
  rig.history = new History('a');
  for (let count = 0; count < entries; count++) rig.history.commit();
  for (const entry of rig.history.entries) entry.data.reverse();
  return former;
}

const states = (rig: ClockRig): string[] => readHistories(rig.generations).map(({ state }) => state);
const store = (rig: ClockRig, name: string): void => void rig.store.objects.set(name, new Uint8Array(0));

function dismiss(rig: ClockRig, position: number): void {
  const { newest, end } = readHistories(rig.generations)[position]!;
  store(rig, closureText(newest.text, { index: end.index, by: DISMISSED }));
}

describe('a cluster that began empty', () => {
  test('neither replaces nor expires the earlier history, even if its numbers continue it', async () => {
    const rig = newRig();
    await run(rig);
    const lost = replaceCluster(rig, 50);
    rig.history.elect();
    await run(rig, { record: { began: 'empty' } }, 3 * KEEP_MS);
    expect(states(rig)).toEqual(['open', 'open']);
    expect(() => rig.restore({})).toThrow(RivalHistories);
    expect(() => rig.restore({ timeMs: rig.nowMs })).toThrow('begun empty');
    expect(rig.restore({ generation: 'g00000001' }).index).toBe(lost.last);
    expect(findTarget(rig.generations, { revision: lost.last + 1 }).generation.name.number).toBe(1);
  });

  test.each([0, 1])('is current or gone after history %i is dismissed', async (position) => {
    const rig = newRig();
    await run(rig);
    const clusters = [replaceCluster(rig, 50), rig.history];
    await run(rig);
    dismiss(rig, position);
    rig.history = clusters[1 - position]!;
    expect(rig.restore({}).index).toBe(rig.history.last);
    await run(rig, {}, 3 * KEEP_MS);
    expect(rig.generations.map(({ name }) => name.number)).toEqual([2 - position]);
  });
});

describe('a restored cluster', () => {
  const fromBackup = ({ generations }: ClockRig): TestMemberOptions => ({
    record: ancestryOf(generations, generations[0]!, 2, 's3://bucket/prod').backupHistory,
  });
  const fromSnapshot = (rig: ClockRig): TestMemberOptions => ({ superseded: supersede(rig.generations) });

  test.each([fromBackup, fromSnapshot])('replaces its predecessor, which then expires (%#)', async (restored) => {
    const rig = newRig();
    await run(rig);
    replaceCluster(rig);
    rig.history.elect();
    const { record } = await run(rig, restored(rig));
    expect([states(rig), rig.restore({}).index]).toEqual([['replaced', 'open'], rig.history.last]);
    await run(rig, { record }, 3 * KEEP_MS);
    expect(rig.generations).toHaveLength(1);
  });

  test.each([fromBackup, fromSnapshot])('does not replace what its predecessor writes later (%#)', async (restored) => {
    const rig = newRig();
    const { record } = await run(rig);
    const original = replaceCluster(rig);
    rig.history.elect();
    await run(rig, restored(rig));
    rig.history = original;
    await run(rig, { record });
    expect(states(rig)).toEqual(['open', 'open']);
  });

  test.each([
    [fromBackup, ['replaced', 'open', 'open']],
    [fromSnapshot, ['open', 'open', 'open']],
  ])('replaces only the rival that it is known to come from (%#)', async (restored, expected) => {
    const rig = newRig();
    await run(rig);
    replaceCluster(rig, 50);
    await run(rig);
    replaceCluster(rig, 70);
    await run(rig, restored(rig));
    expect(states(rig)).toEqual(expected);
  });

  test('does not write while the destination lacks what it was restored from', async () => {
    const rig = newRig();
    await run(rig);
    const [restored, saved] = [fromBackup(rig), new Map(rig.store.objects)];
    replaceCluster(rig, 50);
    rig.store.objects.clear();
    await run(rig, restored);
    expect(rig.store.size).toBe(0);
    for (const name of saved.keys()) rig.store.objects.set(name, saved.get(name)!);
    await run(rig, restored);
    expect(states(rig)).toEqual(['replaced', 'open']);
  });

  test("writes although its predecessor's last generation has neither a snapshot nor a record", async () => {
    const rig = new ClockRig(SECOND_MS);
    const { record } = await run(rig);
    await run(rig, { record, keyId: KEY });
    // Release 0.7.0 leaves this if its cluster is lost during the first snapshot with a new key.
    for (const part of [`${KEY}/snapshot-`, '/history-']) rig.store.removeAll(part);
    const restored = fromBackup(rig);
    replaceCluster(rig, 50);
    await run(rig, { ...restored, keyId: KEY });
    expect([states(rig), rig.restore({}).index]).toEqual([['replaced', 'open'], rig.history.last]);
  });

  test('gives way to its predecessor when it is dismissed', async () => {
    const rig = newRig();
    await run(rig);
    const original = replaceCluster(rig, 50);
    await run(rig, fromBackup(rig));
    dismiss(rig, 1);
    expect([states(rig), rig.restore({}).index]).toEqual([['open', 'dismissed'], original.last]);
  });
});

test('a cluster whose disks were all reverted begins a rival history, even with an unused right to replace', async () => {
  const rig = newRig();
  const { record } = await run(rig);
  const { last } = rig.history;
  await run(rig, { record });
  rig.history.entries.length = last;
  await run(rig, { record, superseded: supersede(rig.generations) });
  expect(contenders(readHistories(rig.generations)).map(({ began }) => began)).toEqual(['existing', 'forked']);
});

test('a cluster that began empty replaces nothing, whatever its flags have chosen', async () => {
  const rig = newRig();
  await run(rig);
  replaceCluster(rig, 50);
  await run(rig, { record: { began: 'empty' }, superseded: supersede(rig.generations) });
  expect(states(rig)).toEqual(['open', 'open']);
});

test.each([
  ['chosen', 'replaced'],
  ['restored', 'open'],
] as const)('for %s data, a history beyond the origin in its directory is %s', async (began, state) => {
  const rig = newRig();
  await run(rig);
  const origin = { clusterTag: clusterTagOf(rig.generations[0]!.name), revision: 2, lastRevision: 2 };
  replaceCluster(rig, 50);
  await run(rig, { record: { began }, origin, superseded: supersede(rig.generations) });
  expect(states(rig)).toEqual([state, 'open']);
});

test('each of many restores closes one history', async () => {
  const rig = new ClockRig(SECOND_MS);
  for (let count = 0; count < 5; count++) {
    replaceCluster(rig, 10 * count);
    await run(rig, { superseded: supersede(rig.generations) });
  }
  expect(rig.generations.map(({ closures }) => closures?.length)).toEqual([1, 1, 1, 1, 0]);
});

test('a disk is behind its recorded history, even if no mark of that is left within its WAL', async () => {
  const rig = newRig();
  await run(rig, {}, 3 * KEEP_MS);
  const local = {
    firstIndex: 0,
    lastIndex: 3,
    revision: 4,
    revisionMax: 4,
    isEmpty: false,
    hasMark: () => Promise.resolve(true),
  };
  const context = { superseded: {}, isAutomaticRestore: false, writesHere: true, isOwnOnly: true };
  const [own] = readHistories(rig.generations);
  expect(await findConflict(rig.generations, local, { ...context, own })).toMatchObject({ kind: 'ahead' });
});

test('a time within a generation that lacks its snapshot is not restored from the one before', async () => {
  const rig = new ClockRig(SECOND_MS);
  const { record } = await run(rig);
  await run(rig, { record, keyId: KEY }, 9 * SECOND_MS);
  rig.store.removeAll(`${KEY}/snapshot-`);
  expect(planRestore(rig.generations, { timeMs: rig.nowMs - 3000 }, new Map()).shortfall?.cause).toBe('missing');
});

test('a destination counts as unused only if nothing but history records remain', async () => {
  const rig = newRig();
  rig.lead(MACHINE);
  await rig.idle(10 * SECOND_MS);
  for (const part of ['/snapshot-', '/log-']) rig.store.removeAll(part);
  expect(isUnused(rig.generations)).toBe(false);
  rig.store.removeAll('/clock-');
  expect([rig.generations.length, isUnused(rig.generations)]).toEqual([1, true]);
});

test("a forced member leaves its former cluster's generation alone", async () => {
  const rig = newRig();
  await run(rig);
  const { record } = await run(rig, { record: { began: 'chosen' }, superseded: supersede(rig.generations) });
  await run(rig, { record });
  expect([states(rig), rig.generations.length]).toEqual([['replaced', 'open'], 2]);
});

test.each([
  [true, 'replaced'],
  [false, 'open'],
])('a forced member with a purged log, which has recorded the history (%s), leaves it %s', async (isKnown, state) => {
  const rig = newRig();
  const { record } = await run(rig);
  const formerIds = [isKnown ? record!.id! : 'f'.repeat(16)];
  const member = rig.start(MACHINE, { record: { began: 'chosen', formerIds }, superseded: supersede(rig.generations) });
  rig.history.commit();
  member.releasedIndex = rig.history.last;
  member.lead();
  await rig.write(2 * SECOND_MS);
  expect(states(rig)).toEqual([state, 'open']);
});

describe('a leader whose log does not reach the backup', () => {
  async function leadAfterGap(rig: ClockRig, member: TestMember): Promise<void> {
    for (let count = 0; count < 5; count++) rig.history.commit();
    member.releasedIndex = rig.history.last;
    member.lead();
    await rig.write(2 * SECOND_MS);
  }

  test('continues the history that it saw as a follower, and the gap is named', async () => {
    const rig = newRig();
    const follower = rig.start(MACHINE);
    await run(rig, {}, 5 * SECOND_MS);
    const [revision, timeMs] = [rig.history.last + 1, rig.nowMs + SECOND_MS];
    await rig.idle(2 * SECOND_MS);
    await leadAfterGap(rig, follower);
    const histories = readHistories(rig.generations);
    expect(histories.map(gapsOf)).toMatchObject([[{ first: revision + 1 }]]);
    expect(planRestore(rig.generations, { timeMs }, new Map()).shortfall?.text).toContain(
      `gap after revision ${revision}`,
    );
  });

  test('begins a second history if it saw none, which a peer then links to the first', async () => {
    const rig = newRig();
    const { record } = await run(rig);
    await leadAfterGap(rig, rig.start(MACHINE));
    expect(states(rig)).toEqual(['open', 'open']);
    rig.start(MACHINE, { record }).releasedIndex = record!.index! + 5;
    await rig.write(5 * SECOND_MS);
    expect([states(rig), rig.restore({}).index]).toEqual([['open'], rig.history.last]);
  });
});

describe('a destination that has lost the history', () => {
  test('is not written until it returns', async () => {
    const rig = newRig();
    const { record } = await run(rig);
    const saved = new Map(rig.store.objects);
    rig.store.objects.clear();
    const member = rig.lead(MACHINE, { record });
    await rig.write(15 * SECOND_MS);
    expect([rig.store.objects.size, member.writer.refusal?.message]).toEqual([
      0,
      expect.stringContaining('--begin-anew'),
    ]);
    for (const name of saved.keys()) rig.store.objects.set(name, saved.get(name)!);
    await rig.write(15 * SECOND_MS);
    expect([rig.generations.length, rig.restore({}).index]).toEqual([1, rig.history.last]);
  });

  test.each([
    [true, 0],
    [false, 1],
  ])('under a running writer, which returns (%s), counts as %i losses', async (returns, losses) => {
    const rig = newRig();
    const { writer } = rig.lead(MACHINE);
    await rig.write(3 * SECOND_MS);
    const saved = new Map(rig.store.objects);
    rig.store.objects.clear();
    await rig.idle(15 * SECOND_MS);
    if (returns) for (const name of saved.keys()) rig.store.objects.set(name, saved.get(name)!);
    else store(rig, BEGIN_ANEW);
    await rig.idle(15 * SECOND_MS);
    expect([writer.totals.losses, rig.restore({}).index]).toEqual([losses, rig.history.last]);
  });

  test('gets no snapshot from a running writer until the operator says so, which counts once', async () => {
    const rig = newRig();
    const member = rig.lead(MACHINE, {
      settings: { intervalMs: SECOND_MS, mergeMs: 4 * SECOND_MS, snapshotMs: 3_600_000 },
    });
    for (let round = 0; round < 2; round++) {
      await rig.write(15 * SECOND_MS);
      expect(rig.restore({}).index).toBe(rig.history.last);
      rig.store.objects.clear();
      await rig.write(15 * SECOND_MS);
      expect([member.writer.refusal?.problem, rig.generations.flatMap(({ snapshots }) => snapshots)]).toEqual([
        'history-lost',
        [],
      ]);
      // The log then does not reach back to what the writer has added meanwhile.
      if (round === 1) member.releasedIndex = rig.history.last;
      store(rig, BEGIN_ANEW);
    }
    await rig.write(15 * SECOND_MS);
    expect([rig.restore({}).index, rig.store.objects.has(BEGIN_ANEW)]).toEqual([rig.history.last, false]);
  });

  test('is not mistaken for what an earlier accident left on the mount point', async () => {
    const rig = newRig();
    const first = await run(rig);
    const onMountPoint = new Map(rig.store.objects);
    rig.store.objects.clear();
    store(rig, BEGIN_ANEW);
    const { record } = await run(rig, { record: first.record });
    rig.store.objects.clear();
    for (const name of onMountPoint.keys()) rig.store.objects.set(name, onMountPoint.get(name)!);
    await run(rig, { record });
    expect(rig.store.objects).toEqual(onMountPoint);
  });

  test('is not assumed for a new URL', async () => {
    const rig = newRig();
    const { record } = await run(rig);
    rig.store.objects.clear();
    await run(rig, { record, url: 's3://bucket/other' });
    expect(rig.restore({}).index).toBe(rig.history.last);
  });
});

test.each([
  [[], [KEY]],
  [['f'.repeat(16)], [KEY]],
  [[KEY], [KEY, 'plain']],
])('a writer without a key, with the retired keys %j, leaves the generations %j', async (retiredKeyIds, keys) => {
  const rig = newRig();
  await run(rig, { keyId: KEY });
  await run(rig, { retiredKeyIds });
  expect([states(rig), rig.generations.map(({ name }) => name.key)]).toEqual([['open'], keys]);
});

test('a restore of the newest state notices missing last objects that an idle record outlived', async () => {
  const rig = newRig();
  rig.lead(MACHINE, { settings: { intervalMs: SECOND_MS, mergeMs: 4 * SECOND_MS, snapshotMs: 3_600_000 } });
  await rig.write(3 * SECOND_MS);
  await rig.idle(10 * SECOND_MS);
  expect(planRestore(rig.generations, {}, new Map()).shortfall).toBeUndefined();
  rig.store.objects.delete(rig.generations[0]!.logs.at(-1)!.name);
  expect(planRestore(rig.generations, {}, new Map()).shortfall?.text).toContain('had reached revision');
});

test("a time in the future is refused, unless the writer's clock has shown it", async () => {
  const rig = newRig();
  await run(rig);
  const { generations, nowMs } = rig;
  expect(() => refuseFuture(generations, { timeMs: nowMs + 3_600_000 }, nowMs)).toThrow('is in the future');
  expect(() => refuseFuture(generations, { timeMs: nowMs }, nowMs - 3_600_000)).not.toThrow();
});
