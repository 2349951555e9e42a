/** The relations between a disk and a backup that take days to arise in a running server: purged WALs and expired objects. */
import { expect, test } from 'vitest';
import { readCatalog, type Generation } from '#adapters/backup/catalog.ts';
import { findConflict, type LineageContext, type LocalHistory } from '#adapters/backup/lineage.ts';
import { objectText } from '#adapters/backup/names.ts';

const OURS = 'a'.repeat(16);
const THEIRS = 'b'.repeat(16);
const RAISED = 1_000_000_000;

/** The index and revision at an object's end, and the hash of the entry there. */
type End = readonly [index: number, revision: number, hash?: string];

function generation(number: number, ...ends: readonly End[]): Generation[] {
  const name = { number, tag: '00000000', key: 'plain' };
  return readCatalog(
    ends.map(([index, revision, hash]) => {
      const end = { index, revision, term: 2, timeMs: index, mark: hash === undefined ? undefined : { index, hash } };
      return { name: objectText({ kind: 'snapshot', generation: name, end }), bytes: 1 };
    }),
  );
}

/** The disk holds entries 500 to 1000, at revision 900. */
async function conflictWith(
  generations: readonly Generation[][],
  context: Partial<LineageContext> = {},
  disk: Partial<LocalHistory> = {},
): Promise<string | undefined> {
  const local: LocalHistory = {
    firstIndex: 500,
    lastIndex: 1000,
    revision: 900,
    revisionMax: disk.revision ?? 900,
    isEmpty: false,
    hasMark: ({ hash }) => Promise.resolve(hash === OURS),
    ...disk,
  };
  const defaults = { superseded: {}, isAutomaticRestore: false, writesHere: true };
  const conflict = await findConflict(generations.flat(), local, { ...defaults, ...context });
  return conflict && `${conflict.kind} ${Number(conflict.generation.slice(1, 9))}`;
}

const own = generation(1, [600, 500, OURS], [1000, 900, OURS]);
const restored = generation(2, [4, RAISED + 900, THEIRS], [20, RAISED + 910, THEIRS]);

test.each<[string, Generation[][], string | undefined]>([
  ['no conflict without a backup', [], undefined],
  ['no conflict with a backup that ends at the same entry as the disk', [own], undefined],
  [
    'no conflict with a backup that ends before the WAL begins',
    [generation(1, [4, 1, OURS], [300, 200, OURS])],
    undefined,
  ],
  ['a backup that is ahead of the disk is a conflict', [generation(1, [600, 500, OURS], [1001, 900, OURS])], 'ahead 1'],
  [
    'a backup from which the disk has diverged is a conflict',
    [generation(1, [600, 500, OURS], [900, 800, THEIRS])],
    'ahead 1',
  ],
  [
    'a backup that is so far ahead that the shared objects have expired is a conflict',
    [generation(1, [5000, 4000, OURS])],
    'continued 1',
  ],
  ['a later generation from a restore is a conflict', [own, restored], 'continued 2'],
  [
    "a later generation from a restore is a conflict even after the member's own has expired",
    [restored],
    'continued 2',
  ],
  [
    'a later generation restored to an older revision is a conflict',
    [own, generation(2, [4, 600, THEIRS])],
    'continued 2',
  ],
  [
    'a later generation with another key and newer entries is a conflict',
    [own, generation(2, [1001, 900])],
    'continued 2',
  ],
  ["no conflict with the member's own idle generation under another key", [own, generation(2, [999, 900])], undefined],
  [
    'no conflict with an unrelated later cluster',
    [own, generation(2, [4, 1, THEIRS], [700, 650, THEIRS], [9000, 8000, THEIRS])],
    undefined,
  ],
  [
    'no conflict with an earlier generation that has higher revisions',
    [restored, generation(3, [1000, 900, OURS])],
    undefined,
  ],
])('data directory versus backup: %s', async (_what, generations, expected) => {
  expect(await conflictWith(generations)).toBe(expected);
});

test("if the WAL cannot confirm the backup's entries, a restored member conflicts with it only if its revision is lower", async () => {
  const disk = { firstIndex: 1, lastIndex: 20, revision: RAISED + 910, hasMark: () => Promise.resolve(undefined) };
  expect(await conflictWith([restored], {}, disk)).toBeUndefined();
  expect(await conflictWith([restored], {}, { ...disk, revision: RAISED + 909 })).toBe('continued 2');
});

test('a backup generation that was marked as superseded conflicts with the data directory again once it grows', async () => {
  const name = restored[0]?.text ?? '';
  expect(await conflictWith([own, restored], { superseded: { [name]: 20 } })).toBeUndefined();
  expect(await conflictWith([own, restored], { superseded: { [name]: 19 } })).toBe('continued 2');
});

test('an automatically restored member conflicts with its source backup that has grown since, only if it also writes there', async () => {
  const source = generation(1, [4, 1, THEIRS], [2000, 1900, THEIRS]);
  const context = { superseded: { [source[0]?.text ?? '']: 1500 }, isAutomaticRestore: true };
  const disk = { firstIndex: 0, lastIndex: 5, revision: RAISED + 1400 };
  expect(await conflictWith([source], context, disk)).toBe('ahead 1');
  expect(await conflictWith([source], { ...context, writesHere: false }, disk)).toBeUndefined();
});
