/** Which backups hide data behind a cluster that began empty, and whether a survivor or its backup is newer. */
import { describe, expect, test } from 'vitest';
import { readCatalog, type Generation } from '#adapters/backup/catalog.ts';
import { compareWithBackup, type Superseded } from '#adapters/backup/lineage.ts';
import { objectText } from '#adapters/backup/names.ts';
import { findShadowing } from '#adapters/backup/shadowing.ts';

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

describe("findShadowing (an empty cluster's backup hides an earlier one with data)", () => {
  const shadowedNumber = (...written: readonly Written[]): number | undefined =>
    findShadowing(catalog(...written))?.shadowed.generation.name.number;

  test.each<[string, Written]>([
    ['is still empty', later([8, 2, 1])],
    ['has overtaken the old revision since', later([8, 2, 1], [507, 2, 500])],
    ['had a write before its first snapshot', later([9, 2, 2])],
    ['reached the backup after a restart', later([14, 3, 4])],
    ['reached the backup after many writes', later([507, 2, 500])],
  ])('reports a bootstrapped cluster that %s', (_name, newest) => {
    expect(shadowedNumber(ORIGINAL, newest)).toBe(1);
  });

  test('reports nothing for two generations that two leaders began concurrently', () => {
    const twins = catalog(later([9, 3, 3]), later([8, 2, 1], [14, 4, 4])).map((generation) => ({
      ...generation,
      name: { ...generation.name, number: 1 },
    }));
    expect(findShadowing(twins)).toBeUndefined();
  });

  test('names the newest generation with data, also after a second empty start', () => {
    expect(shadowedNumber(ORIGINAL, later([8, 2, BUMP]), later([8, 2, 1]), later([8, 2, 1]))).toBe(2);
  });

  test.each<[string, Written]>([
    ['a restore', later([8, 2, BUMP + 21])],
    ['an exact restore of an older state', later([8, 2, 11])],
    ['a key rotation', later([30, 3, 21])],
    ['a leader whose log does not reach the backup', later([900, 5, 700])],
    ['a forced survivor that lagged', later([22, 3, 11])],
  ])('reports nothing for a new generation after %s', (_name, newest) => {
    expect(shadowedNumber(ORIGINAL, newest)).toBeUndefined();
  });

  test('after an exact restore, reports an empty start but not a key rotation', () => {
    const original: Written = { history: 'a', points: [[40, 9, 21]] };
    const restored = later([8, 2, 21], [100, 2, 30]);
    expect(shadowedNumber(original, restored, later([102, 3, 30]))).toBeUndefined();
    expect(shadowedNumber(original, restored, later([8, 2, 1]))).toBe(2);
  });

  test('reports nothing for an exact restore of a cluster with few writes', () => {
    expect(
      shadowedNumber(
        {
          history: 'a',
          points: [
            [8, 2, 1],
            [9, 2, 2],
          ],
        },
        later([8, 2, 2]),
      ),
    ).toBeUndefined();
  });

  test('reports nothing for an empty start after an empty cluster, or for a restore after an empty start', () => {
    expect(shadowedNumber(later([8, 2, 1]), later([8, 2, 1]))).toBeUndefined();
    expect(shadowedNumber(ORIGINAL, later([8, 2, 1]), later([8, 2, BUMP + 21]))).toBeUndefined();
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
