/** Which generation of an earlier release's backup is current, and whether a survivor or its backup is newer. */
import { describe, expect, test } from 'vitest';
import { readCatalog, type Generation } from '#adapters/backup/catalog.ts';
import { contenders, readHistories } from '#adapters/backup/histories.ts';
import { inferRecords } from '#adapters/backup/inferred-records.ts';
import { compareWithBackup, type Superseded } from '#adapters/backup/lineage.ts';
import { objectText } from '#adapters/backup/names.ts';

type Point = readonly [index: number, term: number, revision: number];

/** `history` is one hexadecimal digit. Generations with the same one have the same entries. */
interface Written {
  readonly history: string;
  /** The first is a snapshot, and the others are log objects. */
  readonly points: readonly Point[];
}

const CLUSTER_ID = 0xc1c1n;
const BUMP = 1_000_000_000;
const ORIGINAL: Written = {
  history: 'a',
  points: [
    [8, 2, 1],
    [18, 2, 11],
    [28, 2, 21],
  ],
};

/** Each generation ends later than the one before it. */
function catalog(...written: readonly Written[]): Generation[] {
  return readCatalog(
    written.flatMap(({ history, points }, at) =>
      points.map(([index, term, revision], position) => {
        const generation = { number: at + 1, tag: `c1c1000${at}`, key: 'plain' };
        const end = {
          index,
          term,
          revision,
          timeMs: 1000 * (10 * at + position),
          mark: { index, hash: history.repeat(16) },
        };
        const first = (points[position - 1]?.[0] ?? 0) + 1;
        const name = objectText(
          position === 0 ? { kind: 'snapshot', generation, end } : { kind: 'log', generation, first, end },
        );
        return { name, bytes: 1 };
      }),
    ),
  );
}

const later = (...points: readonly Point[]): Written => ({ history: 'b', points });

function withOneNumber(generations: readonly Generation[]): Generation[] {
  return generations.map((generation) => ({ ...generation, name: { ...generation.name, number: 1 } }));
}

describe('the histories that earlier releases left', () => {
  const openIn = (generations: readonly Generation[]): number[] =>
    contenders(readHistories(generations)).map(({ newest }) => newest.name.number);
  const open = (...written: readonly Written[]): number[] => openIn(catalog(...written));

  test.each<[string, Written]>([
    ['has overtaken the old revision since', later([8, 2, 1], [507, 2, 500])],
    ['had a write before its first snapshot', later([9, 2, 2])],
    ['reached the backup after a restart', later([14, 3, 4])],
    ['reached the backup after many writes', later([507, 2, 500])],
  ])('a bootstrapped cluster that %s replaces nothing', (_name, newest) => {
    expect(open(ORIGINAL, newest)).toEqual([1, 2]);
  });

  test('a bootstrapped cluster that took the same number on a bare mount point replaces nothing', () => {
    expect(openIn(withOneNumber(catalog(ORIGINAL, later([8, 2, 1], [10, 2, 3]))))).toHaveLength(2);
  });

  test('the stored records keep their meaning when the first snapshots expire', () => {
    const generations = catalog(ORIGINAL, later([8, 2, 1], [900, 5, 700]));
    const { generations: recorded, inferred } = inferRecords(generations);
    const aged = (all: readonly Generation[]): Generation[] =>
      all.map((each, at) => (at === 0 ? each : { ...each, snapshots: each.logs, logs: [] }));
    expect([openIn(aged(generations)), openIn(aged(recorded))]).toEqual([[2], [1, 2]]);
    expect([inferred.length, inferRecords(recorded).inferred.length]).toEqual([2, 0]);
  });

  test('two generations that two leaders began concurrently are one history', () => {
    expect(readHistories(withOneNumber(catalog(later([10, 3, 3]), later([8, 2, 1], [14, 4, 4]))))).toHaveLength(1);
  });

  test('the history with data stays current after empty starts', () => {
    expect(open(ORIGINAL, later([8, 2, 1]))).toEqual([1]);
    expect(open(ORIGINAL, later([8, 2, BUMP]), later([8, 2, 1]), later([8, 2, 1]))).toEqual([2]);
  });

  test.each<[string, Written]>([
    ['a restore', later([8, 2, BUMP + 21])],
    ['an exact restore of an older state', later([8, 2, 11])],
    ['a key rotation', later([30, 3, 21])],
    ['a leader whose log does not reach the backup', later([900, 5, 700])],
    ['a forced survivor that lagged', later([22, 3, 11])],
  ])('the generation after %s is current', (_name, newest) => {
    expect(open(ORIGINAL, newest)).toEqual([2]);
  });

  test('after an exact restore, a key rotation continues the history, and an empty start does not', () => {
    const original: Written = { history: 'a', points: [[40, 9, 21]] };
    const restored = later([8, 2, 21], [100, 2, 30]);
    expect(open(original, restored, later([102, 3, 30]))).toEqual([3]);
    expect(open(original, restored, later([9, 2, 2]))).toEqual([2, 3]);
  });

  test('an exact restore replaces a cluster with few writes', () => {
    expect(
      open(
        {
          history: 'a',
          points: [
            [8, 2, 1],
            [9, 2, 2],
          ],
        },
        later([8, 2, 2]),
      ),
    ).toEqual([2]);
  });

  test('an empty start follows an empty cluster, and a restore follows an empty start', () => {
    expect(open(later([8, 2, 1]), later([8, 2, 1]))).toEqual([2]);
    expect(open(ORIGINAL, later([8, 2, 1]), later([8, 2, BUMP + 21]))).toEqual([3]);
  });
});

describe('compareWithBackup', () => {
  async function compare(
    generations: readonly Generation[],
    [history, firstIndex, lastIndex, revision]: readonly [string, number, number, number],
    superseded: Superseded = {},
  ): Promise<string> {
    const local = {
      clusterId: CLUSTER_ID,
      firstIndex,
      lastIndex,
      revision,
      revisionMax: revision,
      isEmpty: revision <= 1,
      hasMark: ({ hash }: { hash: string }) => Promise.resolve(hash.startsWith(history)),
    };
    const comparison = await compareWithBackup(generations, local, superseded);
    return `${comparison?.newer} ${comparison?.chain.generation.name.number}`;
  }

  test('decides by their logs whether a data directory or its own generation is newer', async () => {
    expect(await compare(catalog(ORIGINAL), ['a', 0, 9, 2])).toBe('backup 1');
    expect(await compare(catalog(ORIGINAL), ['a', 10, 12, 5])).toBe('backup 1');
    expect(await compare(catalog(ORIGINAL), ['a', 0, 28, 21])).toBe('directory 1');
    expect(await compare(catalog(ORIGINAL), ['a', 0, 40, 30])).toBe('directory 1');
  });

  test('prefers a restored cluster to a directory from before the restore that has a higher revision', async () => {
    expect(await compare(catalog(ORIGINAL, later([8, 2, 11], [9, 2, 12])), ['a', 0, 28, 21])).toBe('backup 2');
  });

  test('a restored directory with a bumped revision counts as newer only if it supersedes the backup up to its end', async () => {
    const generations = catalog(ORIGINAL);
    const { text } = generations[0] as Generation;
    expect(await compare(generations, ['b', 0, 9, BUMP])).toBe('unknown 1');
    expect(await compare(generations, ['b', 0, 9, BUMP], { [text]: 18 })).toBe('unknown 1');
    expect(await compare(generations, ['b', 0, 9, BUMP], { [text]: 28 })).toBe('directory 1');
  });

  test('compares a directory with its own generation, not with that of a cluster that began empty', async () => {
    expect(await compare(catalog(ORIGINAL, later([8, 2, 1])), ['a', 0, 9, 2])).toBe('backup 1');
  });

  test('ignores log objects beyond a gap', async () => {
    const [generation] = catalog(ORIGINAL) as [Generation];
    expect(await compare([{ ...generation, logs: generation.logs.slice(1) }], ['a', 0, 9, 2])).toBe('directory 1');
  });
});
