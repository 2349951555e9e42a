/** The writer's background tasks: expiring old objects, merging small ones, and replacing missing ones. */
import { expect, test } from 'vitest';
import type { Generation } from '#adapters/backup/catalog.ts';
import { parseObjectName } from '#adapters/backup/names.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { listBackups } from '#tools/cli/data/list-backups.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import { until } from '../../../support/until.ts';
import { ClockRig } from './clock-rig.ts';
import { MemoryStore } from './memory-store.ts';
import { History, restorableTo, TestMember, type TestMemberOptions } from './test-member.ts';

const HOUR_MS = 3600 * 1000;
const RECOVERED = 'the backup is written again';

function recorder(): { lines: string[]; logger: Logger } {
  const lines: string[] = [];
  const record = (message: string): void => void lines.push(message);
  return { lines, logger: { ...silentLogger, info: record, warn: record, error: record } };
}

function list(store: MemoryStore): Promise<Generation[]> {
  return listBackup({ store, signal: new AbortController().signal });
}

async function snapshotsOf(store: MemoryStore): Promise<number[]> {
  return (await list(store)).map(({ snapshots }) => snapshots.length);
}

function startLeader(history: History, store: MemoryStore, options: TestMemberOptions): TestMember {
  const member = new TestMember(history, store, options);
  history.commit();
  member.lead();
  return member;
}

/** Commits entries until `isDone` returns true. */
async function write(
  what: string,
  history: History,
  member: TestMember,
  isDone: () => boolean | Promise<boolean>,
): Promise<void> {
  const step = async (): Promise<boolean> => {
    history.commit();
    member.apply();
    return isDone();
  };
  await until(what, step);
}

/** Writes several snapshots and the log between them, and then stops the member. */
async function writeSnapshots(history: History, store: MemoryStore): Promise<void> {
  const member = startLeader(history, store, { settings: { snapshotMs: 50, keepMs: HOUR_MS } });
  await write('snapshots', history, member, () => member.writer.totals.snapshots >= 3);
  await member.writer.stop();
}

test('writing to a full destination resumes once old objects have expired', async () => {
  const [store, history] = [MemoryStore.reliable(), new History('a')];
  await writeSnapshots(history, store);
  store.bytesMax = store.bytes;
  const member = startLeader(history, store, { settings: { snapshotMs: HOUR_MS, keepMs: 0 } });
  await until('the last entry in the backup', async () => (await restorableTo(store)) === history.last);
  expect(await snapshotsOf(store)).toEqual([1]);
  await member.writer.stop();
});

test('old objects still expire while snapshots fail, and recovery is logged only once a snapshot succeeds', async () => {
  const [store, history, { lines, logger }] = [MemoryStore.reliable(), new History('a'), recorder()];
  await writeSnapshots(history, store);
  store.refused = '/snapshot-';
  const member = startLeader(history, store, { settings: { snapshotMs: 50, keepMs: 0 }, logger });
  await write('failures', history, member, () => member.writer.totals.failures >= 5);
  expect(lines).not.toContain(RECOVERED);
  await until('the deletion of old objects', async () => (await snapshotsOf(store)).join() === '1');
  store.refused = undefined;
  await write('recovery', history, member, () => lines.includes(RECOVERED));
  expect(lines.filter((line) => line.startsWith('cannot write'))).toHaveLength(1);
  expect(member.writer.totals.snapshots).toBeGreaterThan(0);
  await member.writer.stop();
});

test("a cluster that starts empty keeps the previous cluster's backup, even with keepSnapshots of 1", async () => {
  const [store, lost, empty] = [MemoryStore.reliable(), new History('a'), new History('b')];
  await writeSnapshots(lost, store);
  const [before = 0] = await snapshotsOf(store);
  const member = startLeader(empty, store, { settings: { snapshotMs: 50, keepMs: HOUR_MS, keepSnapshots: 1 } });
  await write('snapshots', empty, member, () => member.writer.totals.snapshots >= 3);
  await until('one snapshot', async () => (await snapshotsOf(store))[1] === 1);
  expect(await snapshotsOf(store)).toEqual([before, 1]);
  await member.writer.stop();
});

test.each(['/snapshot-', '/log-'])('a new snapshot is written if objects matching "%s" disappear', async (part) => {
  const rig = new ClockRig(HOUR_MS / 8);
  const { writer } = rig.lead({ offsetMs: 0 });
  await rig.write(HOUR_MS / 2);
  expect(writer.totals.snapshots).toBe(1);
  rig.store.removeAll(part);
  await rig.idle(2 * HOUR_MS);
  expect(writer.totals.snapshots).toBe(2);
  await rig.write(2 * HOUR_MS);
  expect(await restorableTo(rig.store)).toBe(rig.history.last);
  expect(rig.lines.filter((line) => line.includes('objects of the backup are missing'))).toHaveLength(1);
  expect(writer.totals.snapshots).toBe(2);
});

test('log objects that disappear after a merge has read them need no new snapshot', async () => {
  const rig = new ClockRig(HOUR_MS / 8);
  const { writer } = rig.lead({ offsetMs: 0 });
  await rig.write(HOUR_MS / 2);
  const { objects } = rig.store;
  let merges = 0;
  objects.set = (name, content) => {
    if (name.includes('/log-') && ++merges === 1) rig.store.removeAll('/log-');
    return Map.prototype.set.call(objects, name, content);
  };
  await rig.idle(4 * HOUR_MS);
  expect([merges, writer.totals.snapshots]).toEqual([1, 1]);
  expect(rig.restore({}).index).toBe(rig.history.last);
});

test.each([
  ['that is merged', 5],
  ['that is alone in its period', 1],
])('exactly one new snapshot is written after a damaged log object %s', async (_what, count) => {
  const [store, history, { lines, logger }] = [MemoryStore.reliable(), new History('a'), recorder()];
  const settings = { snapshotMs: HOUR_MS, keepMs: HOUR_MS };
  const first = startLeader(history, store, { settings: { ...settings, mergeMs: 1000 * HOUR_MS } });
  await until('a snapshot', () => Promise.resolve(first.writer.totals.snapshots === 1));
  for (let i = 0; i < count; i++) {
    history.commit();
    first.apply();
    await until('a log object', async () => (await restorableTo(store)) === history.last);
  }
  await first.writer.stop();
  const name = (await list(store))[0]?.logs[Math.floor(count / 2)]?.name as string;
  (store.objects.get(name) as Uint8Array).fill(0xff, 32, 36);

  // The period is long enough to hold all of them, and has just ended.
  const clock = new NodeClock();
  clock.wallMs = () => Date.now() + 2000 * HOUR_MS;
  const later = { snapshotMs: Infinity, keepMs: Infinity, mergeMs: 1000 * HOUR_MS };
  const { writer } = startLeader(history, store, { settings: later, clock, logger });
  await until('another snapshot', () => Promise.resolve(writer.totals.snapshots === 1));
  await writer.stop();
  expect(writer.totals).toMatchObject({ damagedObjects: 1, failures: 0, snapshots: 1 });
  expect(lines).toContain('a log object of the backup is damaged: writing a new snapshot');
  const states = (await listBackups({ store, key: undefined, check: true, url: 'URL' })).lines.map(
    ({ state }) => state,
  );
  expect(states).toEqual([expect.stringContaining('damaged'), 'ok']);
  expect(await restorableTo(store)).toBe(history.last);
  // The objects on either side of it are still merged.
  expect((await list(store))[0]?.logs).toHaveLength(Math.min(count, 3) + 1);
});

test.each(['/snapshot-', '/log-', '/'])(
  'a listing that omits objects matching "%s" is reported, and causes no deletion',
  async (part) => {
    const rig = new ClockRig(HOUR_MS / 4, { snapshotMs: 2 * HOUR_MS, keepMs: 3 * HOUR_MS });
    const { writer } = rig.lead({ offsetMs: 0 });
    await rig.write(5 * HOUR_MS);
    rig.store.unlisted = part;
    const names = [...rig.store.objects.keys()].filter((name) => !name.includes('/history-'));
    await rig.write(5 * HOUR_MS);
    expect(names.filter((name) => !rig.store.objects.has(name))).toEqual([]);
    expect(writer.isListingIncomplete).toBe(true);
    expect(writer.behindSeconds).toBeGreaterThan(3600);
    expect(writer.totals.failures).toBeGreaterThan(0);
    expect(rig.lines).toEqual([expect.stringContaining("the store's listing omits an object that exists")]);

    rig.store.unlisted = undefined;
    await rig.write(HOUR_MS);
    expect([writer.isListingIncomplete, writer.behindSeconds]).toEqual([false, 0]);
    expect(names.filter((name) => rig.store.objects.has(name))).toEqual([]);
  },
);

test('a store whose listings are always empty is detected right after the first snapshot', async () => {
  const rig = new ClockRig(1000);
  rig.store.unlisted = '/';
  const { writer } = rig.lead({ offsetMs: 0 });
  await rig.write(2000);
  expect([writer.isListingIncomplete, writer.totals.snapshots]).toEqual([true, 1]);
});

/** Makes the store damage the new objects whose names match, until the returned function is called. */
function damageNew(store: MemoryStore, matches: (name: string) => boolean): () => void {
  const create = store.create.bind(store);
  store.create = async (name, chunks) => {
    const isNew = await create(name, chunks);
    if (matches(name)) store.objects.get(name)?.fill(0xff, 32, 36);
    return isNew;
  };
  return () => void (store.create = create);
}

test('while the store damages new snapshots, the last intact one is kept past its retention, until a new one is intact', async () => {
  const [store, history] = [MemoryStore.reliable(), new History('a')];
  const member = startLeader(history, store, { settings: { snapshotMs: 50, keepMs: 1, mergeMs: 20 } });
  const { totals } = member.writer;
  const heal = damageNew(store, (name) => name.includes('/snapshot-') && totals.snapshots > 0);
  const states = async (): Promise<string[]> =>
    (await listBackups({ store, key: undefined, check: true, url: 'URL' })).lines.map(({ state }) => state);
  await write('a snapshot', history, member, () => totals.snapshots > 0);
  const first = (await list(store))[0]?.snapshots[0]?.name as string;
  await write('damaged snapshots', history, member, () => totals.damagedObjects >= 2);
  expect(store.objects.has(first)).toBe(true);
  heal();
  await write('the deletion of the first snapshot', history, member, () => !store.objects.has(first));
  await member.writer.stop();
  expect(new Set(await states())).toEqual(new Set(['ok']));
});

test('log objects are kept if the store damages the merged object', async () => {
  const [store, history] = [MemoryStore.reliable(), new History('a')];
  const settings = { snapshotMs: Infinity, keepMs: Infinity, mergeMs: 1000 * HOUR_MS };
  const first = startLeader(history, store, { settings });
  await write('log objects', history, first, async () => ((await list(store))[0]?.logs.length ?? 0) >= 3);
  await first.writer.stop();
  const parts = (await list(store))[0]?.logs ?? [];
  let isMerged = false;
  damageNew(store, (name) => {
    const object = parseObjectName(name);
    const isMatch = object?.kind === 'log' && object.first === parts[0]?.first;
    isMerged ||= isMatch;
    return isMatch;
  });
  const clock = new NodeClock();
  clock.wallMs = () => Date.now() + 2000 * HOUR_MS;
  const { writer } = startLeader(history, store, { settings, clock });
  await until('the failed merge', () => Promise.resolve(isMerged && writer.totals.failures > 0));
  await writer.stop();
  expect((await list(store))[0]?.logs.slice(0, parts.length)).toEqual(parts);
});
