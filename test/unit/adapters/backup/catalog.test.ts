import { describe, expect, test } from 'vitest';
import {
  coveredLogs,
  lastRestorePoint,
  mergeable,
  newestChain,
  readCatalog,
  type Generation,
} from '#adapters/backup/catalog.ts';
import { objectText, type GenerationName } from '#adapters/backup/names.ts';
import { expired, type RetentionRules } from '#adapters/backup/retention.ts';
import { findTarget, otherChoices, RivalHistories, type Target } from '#adapters/backup/target.ts';

/** Parses `s10` or `l11-20` into an object. Its revision is 10 times the index, and its time 1,000 times. */
function object(text: string): { name: string; bytes: number } {
  const [, number = '1', kind = '', from = '', to = '', time] =
    /^(?:(\d+):)?([sl])(\d+)(?:-(\d+))?(?:@(\d+))?$/.exec(text) ?? [];
  const index = Number(kind === 's' ? from : to);
  const generation: GenerationName = { number: Number(number), tag: '00000000', key: 'plain' };
  const end = { index, term: 1, revision: index * 10, timeMs: Number(time ?? index * 1000), mark: undefined };
  return {
    name: objectText(
      kind === 's' ? { kind: 'snapshot', generation, end } : { kind: 'log', generation, first: Number(from), end },
    ),
    bytes: 100,
  };
}

const catalog = (...texts: readonly string[]): Generation[] => readCatalog(texts.map(object));
const generationOf = (...texts: readonly string[]): Generation => catalog(...texts)[0] as Generation;
const shortNames = (objects: readonly { readonly name: string }[]): string[] =>
  objects.map(({ name }) => {
    const [, kind = '', ...numbers] = /\/(.).*?-(\d+)(?:-(\d{16}))?-/.exec(name) ?? [];
    return (
      kind +
      numbers
        .filter((number) => number !== undefined)
        .map(Number)
        .join('-')
    );
  });

/** For a writer that has run with a steady clock since its last object. */
function expiredWhileRunning(generations: readonly Generation[], own: GenerationName, rules: RetentionRules): string[] {
  const written = generations.find(({ name }) => name.number === own.number);
  const end = written && lastRestorePoint(written);
  const observed = end && { index: end.index, agoMs: rules.nowMs - end.timeMs, term: end.term };
  return shortNames(expired(generations, own, { ...rules, observed }));
}

describe('choosing what to restore', () => {
  test('the newest chain is a snapshot plus the log objects up to the first gap', () => {
    const chain = newestChain(generationOf('s10', 'l1-10', 'l11-12', 'l13-20', 'l22-30'));
    expect(shortNames(chain?.logs ?? [])).toEqual(['l11-12', 'l13-20']);
    expect(chain?.end.index).toBe(20);
    expect(lastRestorePoint(generationOf('s10', 'l22-30'))?.index).toBe(30);
  });

  test('of overlapping log objects from two writers, the one written earlier is used', () => {
    const chain = newestChain(generationOf('s10', 'l11-15@15000', 'l11-40@99000', 'l16-50@50000'));
    expect(shortNames(chain?.logs ?? [])).toEqual(['l11-15', 'l16-50']);
  });

  test('a revision is restored from the last snapshot before it', () => {
    const generations = catalog('s10', 'l11-20', 'l21-30', 's25', 'l31-40');
    const chain = findTarget(generations, { revision: 205 });
    expect(shortNames([chain.snapshot, ...chain.logs])).toEqual(['s10', 'l11-20', 'l21-30']);
    expect(shortNames([findTarget(generations, { revision: 260 }).snapshot])).toEqual(['s25']);
    expect(shortNames([findTarget(generations, { revision: 100 }).snapshot])).toEqual(['s10']);
    for (const revision of [99, 401]) expect(() => findTarget(generations, { revision })).toThrow('does not hold');
  });

  test('a time is restored from the generation that covers it, and the default is the newest state', () => {
    const generations = catalog('s10', 'l11-20', 'l21-30', '2:s5@50000', '2:l6-9@60000');
    const at = (timeMs?: number): string[] => {
      const { snapshot, logs } = findTarget(generations, { timeMs });
      return shortNames([snapshot, ...logs]);
    };
    expect(at(15_000)).toEqual(['s10', 'l11-20']);
    expect(at(49_999)).toEqual(['s10', 'l11-20', 'l21-30']);
    expect(at(55_000)).toEqual(['s5', 'l6-9']);
    expect(at()).toEqual(['s5', 'l6-9']);
    expect(() => at(9_999)).toThrow('does not hold');
  });

  test('of a cluster that kept running and a test restore of it, only one that alone holds the target is chosen', () => {
    const generations = catalog('s10', 'l11-20', 'l21-30', '2:s5@15000', '2:l6-9@16000');
    const from = (target: Target): [number, number[]] => {
      const chain = findTarget(generations, target);
      const others = otherChoices(generations, target, chain);
      return [chain.generation.name.number, others.map(({ generation }) => generation.name.number)];
    };
    for (const target of [{}, { timeMs: 15_500 }, { timeMs: 99_000 }, { generation: 'g0' }])
      expect(() => from(target)).toThrow(RivalHistories);
    expect(from({ timeMs: 12_000 })).toEqual([1, []]);
    expect(from({ revision: 60 })).toEqual([2, []]);
    expect(from({ revision: 300 })).toEqual([1, []]);
    expect(from({ generation: 'g00000002' })).toEqual([2, []]);
  });

  test('an earlier generation is reported as an alternative if the next one began empty, but not if it continued the revisions', () => {
    const others = (generations: readonly Generation[], target: Target): string[] =>
      otherChoices(generations, target, findTarget(generations, target)).map(({ end }) => `${end.revision}`);
    const lostAndEmpty = catalog('s10', 'l11-30', '2:s1@50000', '2:l2-15@60000');
    expect(others(lostAndEmpty, {})).toEqual(['300']);
    expect(others(lostAndEmpty, { revision: 120 })).toEqual(['300']);
    const oneAfterTheOther = catalog('s10', 'l11-30', '2:s1000@50000', '2:l1001-1002@60000');
    expect(others(oneAfterTheOther, {})).toEqual([]);
    expect(others(oneAfterTheOther, { timeMs: 55_000 })).toEqual([]);
    expect(others(oneAfterTheOther, { revision: 200 })).toEqual([]);
  });

  test('a generation without a snapshot is skipped', () => {
    expect(findTarget(catalog('s10', '2:l1-9@20000'), {}).generation.name.number).toBe(1);
    expect(() => findTarget(catalog('2:l1-9'), {})).toThrow('not complete yet, or was deleted');
    expect(() => findTarget([], {})).toThrow('no backup found');
  });
});

describe('merging and retention', () => {
  test('consecutive log objects of a completed period are merged', () => {
    const generation = generationOf('s1', 'l2-3', 'l4-5', 'l6-7', 'l9-10', 'l11-12', 'l13-14');
    const runs = mergeable(generation, { periodMs: 5000, nowMs: 14_500, bytesMax: 1000 });
    expect(runs.map(shortNames)).toEqual([['l4-5', 'l6-7']]);
    const longer = mergeable(generation, { periodMs: 8000, nowMs: 16_500, bytesMax: 1000 });
    expect(longer.map(shortNames)).toEqual([
      ['l2-3', 'l4-5', 'l6-7'],
      ['l9-10', 'l11-12', 'l13-14'],
    ]);
    expect(mergeable(generation, { periodMs: 8000, nowMs: 16_500, bytesMax: 250 }).map(shortNames)).toEqual([
      ['l2-3', 'l4-5'],
      ['l9-10', 'l11-12'],
    ]);
  });

  test('a log object that another one covers is redundant', () => {
    expect(shortNames(coveredLogs(generationOf('l1-10', 'l1-3', 'l4-10', 'l5-12', 'l13-14')))).toEqual([
      'l1-3',
      'l4-10',
    ]);
  });

  test('one of two log objects with the same entries is kept', () => {
    expect(coveredLogs(generationOf('l1-3@1', 'l1-3@2'))).toHaveLength(1);
  });

  test('objects expire by retention time and by snapshot count', () => {
    const generations = catalog('s10', 'l11-20', 's20', 'l21-30', 's30', 'l31-40', '2:s1@50000');
    const [first, own] = generations.map(({ name }) => name) as [GenerationName, GenerationName];
    const gone = (nowMs: number, keepMs: number, keepSnapshots = 0): string[] =>
      expiredWhileRunning(generations, own, { nowMs, keepMs, keepSnapshots });
    expect(gone(60_000, 100_000)).toEqual([]);
    // The snapshot at 20 s is followed by 10 s of its own generation before the last index, and 15 s of the next.
    expect(gone(65_000, 25_000)).toEqual(['l11-20', 's10']);
    // The time to the last index may overlap the next generation, and the 10 s between the two are unverified.
    expect(gone(65_000, 26_000)).toEqual([]);
    expect(gone(60_000, 0)).toEqual(['l11-20', 'l21-30', 'l31-40', 's10', 's20', 's30']);
    // The snapshot count applies only to the current generation: the previous one may be the only one with the data.
    expect(gone(60_000, 100_000, 1)).toEqual([]);
    // A member of the first cluster that resumes does not delete the second cluster's objects.
    const rules = { nowMs: 10 ** 9, keepMs: 0, keepSnapshots: 1 };
    expect(shortNames(expired(generations, first, rules))).toEqual(['l11-20', 'l21-30', 's10', 's20']);
  });

  test('an earlier generation is kept while it holds a restore point within the retention time', () => {
    const gone = (generations: readonly Generation[], own: number, nowMs: number): string[] =>
      expiredWhileRunning(
        generations,
        { number: own, tag: '00000000', key: 'plain' },
        { nowMs, keepMs: 10_000, keepSnapshots: 1 },
      );
    // The first cluster keeps running, and the second is a test restore.
    const beside = catalog('s10', 'l11-40', '2:s5@15000', '2:l6-9@16000');
    expect(gone(beside, 2, 45_000)).toEqual([]);
    // Both have stopped when a third one starts. Only the third one's running time shows how long ago that was.
    expect(gone(beside, 3, 90_000)).toEqual([]);
    expect(gone([...beside, ...catalog('3:s1@90000')], 3, 95_000)).toEqual([]);
    expect(gone([...beside, ...catalog('3:s1@90000')], 3, 101_000)).toEqual(['l11-40', 's10', 'l6-9', 's5']);
    // The first snapshot may still be uploading.
    expect(gone(catalog('l1-20', 'l21-30', '2:s1@25000'), 2, 35_000)).toEqual([]);
    expect(gone(catalog('l1-20', 'l21-30', '2:s1@31000'), 2, 45_000)).toEqual(['l1-20', 'l21-30']);
  });

  test('while an earlier generation exists, an old snapshot of the current one is kept beyond keepSnapshots, to replace it later', () => {
    const own: GenerationName = { number: 2, tag: '00000000', key: 'plain' };
    const gone = (nowMs: number, ...texts: readonly string[]): string[] =>
      expiredWhileRunning(catalog(...texts), own, { nowMs, keepMs: 10_000, keepSnapshots: 1 });
    const later = ['2:s2@22000', '2:l3-3@23000', '2:s3@23000'];
    expect(gone(24_000, 's10', '2:s1@20000', ...later)).toEqual(['s2']);
    expect(gone(30_000, 's10', '2:s1@20000', '2:s3@29000')).toEqual(['s10']);
    expect(gone(30_000, '2:s1@20000', '2:s3@29000')).toEqual(['s1']);
    // The earlier cluster keeps running, so no snapshot will replace it.
    expect(gone(31_000, 's10@31000', '2:s1@20000', '2:s3@29000', '2:s4@30000', '2:s5@31000')).toEqual([
      's1',
      's3',
      's4',
    ]);
    expect(gone(39_000, 's10@39000', '2:s1@20000', '2:l2-3@29000', '2:s3@29000', '2:s9@39000')).toEqual([
      'l2-3',
      's1',
      's3',
    ]);
  });
});
