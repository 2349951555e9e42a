import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { StoreArchive } from '#adapters/backup/archive.ts';
import { BackupCheck } from '#adapters/backup/backup-check.ts';
import { openFolderStore } from '#adapters/backup/folder-store.ts';
import { objectText, parseObjectName } from '#adapters/backup/names.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { until } from '../../../support/until.ts';
import { MemoryStore } from './memory-store.ts';
import { History, restorableTo, TestMember } from './test-member.ts';

const { signal } = new AbortController();
/** No deletion or merge becomes due during a test. */
const SETTINGS = { mergeMs: 3_600_000, snapshotMs: 3_600_000, keepMs: 3_600_000 };

function memberOf(history: History, store: MemoryStore): TestMember {
  const member = new TestMember(history, store, { settings: SETTINGS });
  onTestFinished(() => member.writer.stop());
  return member;
}

function checkOf(member: TestMember, store: ObjectStore, keyId = 'plain') {
  const clock = new ManualClock();
  const archive = new StoreArchive({ openStore: () => Promise.resolve(store), key: undefined, clock });
  const { writer } = member;
  const check = new BackupCheck({ url: 's3://b', keyId, writeIntervalMs: 1000, archive, writer, member, clock });
  return { clock, problems: async () => (await check.run(signal)).map(({ name }) => name) };
}

async function withBackup(store = MemoryStore.reliable(), history = new History('a')) {
  const leader = memberOf(history, store);
  const commit = async (): Promise<void> => {
    history.commit();
    leader.apply();
    await until('the entry in the backup', () => Promise.resolve(leader.writer.written?.index === history.last));
  };
  leader.lead();
  for (let i = 0; i < 3; i++) await commit();
  return { store, history, leader, commit };
}

test.for(['snapshot-', 'log-'])(
  'the writer\'s check detects that objects matching "%s" were deleted, and replaces them',
  async (part) => {
    const { store, history, leader } = await withBackup();
    const { problems } = checkOf(leader, store);
    expect(await problems()).toEqual([]);
    store.removeAll(part);
    expect(await problems()).toEqual(['incomplete']);
    await until('a new snapshot', async () => (await restorableTo(store)) === history.last);
    expect([await problems(), leader.writer.totals.losses]).toEqual([[], 1]);
  },
);

test("the writer's check detects an emptied destination, to which it no longer writes", async () => {
  const { store, leader } = await withBackup();
  store.removeAll('');
  await expect.poll(checkOf(leader, store).problems).toEqual(['history-lost']);
  expect(store.size).toBe(0);
});

test("the writer's check detects an archived object", async () => {
  const { store, leader } = await withBackup();
  const list = store.list.bind(store);
  store.list = async function* (...args) {
    for await (const object of list(...args)) yield { ...object, isArchived: object.name.includes('/snapshot-') };
  };
  expect(await checkOf(leader, store).problems()).toEqual(['archived']);
});

test("the writer's check detects another cluster's open history", async () => {
  const { store, leader } = await withBackup();
  await withBackup(store, new History('b'));
  expect(await checkOf(leader, store).problems()).toEqual(['shadowing']);
});

test("the writer's check detects log objects of a diverged cluster in its own generation", async () => {
  const { store, leader, commit } = await withBackup();
  const last = [...store.objects.keys()].filter((name) => name.includes('/log-')).at(-1) ?? '';
  const name = parseObjectName(last)!;
  store.objects.set(objectText({ ...name, end: { ...name.end, term: name.end.term + 1 } }), store.objects.get(last)!);
  store.objects.delete(last);
  await commit();
  expect(await checkOf(leader, store).problems()).toEqual(['mixed']);
});

test("a follower's check detects a wrong key, an empty destination, and a copy that is still behind after 3 minutes", async () => {
  const { store, history, commit } = await withBackup();
  const follower = memberOf(history, store);
  expect(await checkOf(follower, store, '0123456789abcdef').problems()).toEqual(['other-key']);
  const copy = MemoryStore.reliable();
  expect(await checkOf(follower, copy).problems()).toEqual(['no-backup']);
  for (const [name, bytes] of store.objects) copy.objects.set(name, bytes);
  await commit();
  follower.apply();
  const checks = [checkOf(follower, store), checkOf(follower, copy)];
  expect(await Promise.all(checks.map(({ problems }) => problems()))).toEqual([[], []]);
  for (const { clock } of checks) clock.advance(180_000);
  expect(await Promise.all(checks.map(({ problems }) => problems()))).toEqual([[], ['behind']]);
});

test('checking a folder destination creates nothing, and fails once its parent is gone', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'backup-check-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const follower = memberOf(new History('a'), MemoryStore.reliable());
  const absent = checkOf(follower, await openFolderStore(pathToFileURL(join(dir, 'backup'))));
  expect(await absent.problems()).toEqual(['no-backup']);
  expect(await checkOf(follower, await openFolderStore(pathToFileURL(dir))).problems()).toEqual(['no-backup']);
  expect(readdirSync(dir)).toEqual([]);
  rmSync(dir, { recursive: true });
  expect(await absent.problems()).toEqual(['unwritable', 'no-backup']);
});
