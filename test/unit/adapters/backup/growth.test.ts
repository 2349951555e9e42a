/** Restored clusters of earlier releases, and the evidence that a replaced cluster went on. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { readCatalog, type Generation } from '#adapters/backup/catalog.ts';
import { growthBetween, hasOutgrown } from '#adapters/backup/growth.ts';
import { contenders, readHistories } from '#adapters/backup/histories.ts';
import { indexText } from '#adapters/backup/names.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { expired } from '#adapters/backup/retention.ts';
import { MemoryStore } from './memory-store.ts';
import { History, TestMember } from './test-member.ts';

const RAISED = 1_000_000_000;
const folder = (number: number, cluster: string): string => `g0000000${number}-${cluster.repeat(4)}0000-plain`;
const point = (number: number, cluster: string, index: number, revision: number, seconds: number, term = 2): string =>
  `${folder(number, cluster)}/snapshot-${indexText(index)}-${term}-${revision}-${1000 * seconds}-none`;
const catalog = (...names: string[]): Generation[] => readCatalog(names.map((name) => ({ name, bytes: 1 })));

const OLD = point(1, 'a', 20, 10, 10);
const NEW = [point(2, 'b', 3, RAISED, 20), point(2, 'b', 4, RAISED + 1, 40)];
const WRITERS = [`${folder(2, 'b')}/writer-9-f`, `${folder(3, 'c')}/writer-0-f`, `${folder(3, 'c')}/writer-9-f`];
const ORIGIN = `${folder(2, 'b')}/origin-aaaa-5-10`;
const WRITE = point(1, 'a', 21, 11, 30);

test.for([
  ['a restore to an earlier revision', [...NEW, ORIGIN], [2]],
  ['a restore without a record', NEW, [2]],
  ['a later write of the old cluster', [...NEW, ORIGIN, WRITE], [1, 2]],
  ['the same without a record', [...NEW, WRITE], [1, 2]],
  ['the same under a clock that is behind', [...NEW, ORIGIN, point(1, 'a', 21, 11, 11)], [1, 2]],
  ['the same in a further generation', [...NEW, ORIGIN, point(3, 'a', 21, 11, 50, 3)], [3, 2]],
  ['the same beside a restore with the old ID', [point(2, 'a', 3, RAISED, 20), WRITE], [1, 2]],
  ['a mere election in the old cluster', [...NEW, ORIGIN, point(1, 'a', 21, 10, 30)], [2]],
  ['an election that makes the old cluster the last writer', [...NEW, ORIGIN, point(1, 'a', 21, 10, 50)], [2]],
  ['a recovery after a fork', [...NEW, ORIGIN, WRITE, point(3, 'c', 3, 2 * RAISED, 50)], [3]],
  ['a new key', [point(2, 'a', 25, 12, 20, 3)], [2]],
] as const)('the open histories after %s', ([, names, open]) => {
  expect(contenders(readHistories(catalog(OLD, ...names))).map(({ newest }) => newest.name.number)).toEqual(open);
});

test('growth is that of the replaced cluster, of a sibling, or possibly of a successor', () => {
  const kinds = (before: string[], added: string): string[] =>
    growthBetween(catalog(...before), catalog(...before, added), 'aaaa').map(({ kind }) => kind);
  const next = point(2, 'b', 5, RAISED + 2, 50);
  expect(kinds([OLD], WRITE)).toEqual(['replaced']);
  expect(kinds([OLD], point(1, 'a', 20, 10, 99))).toEqual([]);
  expect(kinds([OLD, ...NEW], next)).toEqual(['other']);
  expect(kinds([OLD, ...NEW, WRITE], next)).toEqual(['sibling']);
});

test.for([[NEW], [[]]])('a record expires with its generation, or after an earlier release has left it', ([rest]) => {
  const generations = catalog(...(rest ?? []), ORIGIN, ...WRITERS, point(3, 'c', 3, 9, 50), point(3, 'c', 4, 10, 500));
  const names = (keepMs: number): string[] =>
    expired(generations, generations[1]!.name, { nowMs: 500_000, keepMs, keepSnapshots: 0 }).map(({ name }) => name);
  expect(names(Infinity)).toEqual([]);
  expect(names(100_000)).toContain(ORIGIN);
  expect(WRITERS.map((name) => names(0).includes(name))).toEqual([true, true, false]);
});

test("the writer stores its member's origin", async () => {
  const store = MemoryStore.reliable();
  const origin = { clusterTag: 'aaaa', revision: 5, lastRevision: 10 };
  const member = new TestMember(new History('b'), store, { origin });
  onTestFinished(() => member.writer.stop());
  member.lead();
  const list = (): Promise<Generation[]> => listBackup({ store, signal: new AbortController().signal });
  await vi.waitFor(async () => expect(await list()).toMatchObject([{ origins: [origin] }]), 20_000);
});

test('a directory of a restored cluster with the old ID has not outgrown its own origin', () => {
  const [history] = readHistories(catalog(point(2, 'a', 3, RAISED, 20), `${folder(2, 'a')}/origin-aaaa-5-10`));
  expect([10, 11, RAISED + 1].map((revision) => hasOutgrown(history!, 'aaaa', revision))).toEqual([false, true, false]);
});
