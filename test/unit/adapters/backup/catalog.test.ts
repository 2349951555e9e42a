import { describe, expect, test } from 'vitest';
import {
  coveredLogs,
  expired,
  lastRestorePoint,
  mergeable,
  newestChain,
  readCatalog,
  type Generation,
  type RetentionRules,
} from '#adapters/backup/catalog.ts';
import { objectText, type GenerationName } from '#adapters/backup/names.ts';
import { findTarget, otherChoices, type Target } from '#adapters/backup/target.ts';

/** Revisions are ten times the index, times a thousand times. */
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
const one = (...texts: readonly string[]): Generation => catalog(...texts)[0] as Generation;
const short = (objects: readonly { readonly name: string }[]): string[] =>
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
  return short(expired(generations, own, { ...rules, observed }));
}

describe('what can be restored', () => {
  test('the log behind a snapshot, up to the first gap', () => {
    const chain = newestChain(one('s10', 'l1-10', 'l11-12', 'l13-20', 'l22-30'));
    expect(short(chain?.logs ?? [])).toEqual(['l11-12', 'l13-20']);
    expect(chain?.end.index).toBe(20);
    expect(lastRestorePoint(one('s10', 'l22-30'))?.index).toBe(30);
  });

  test('of entries that two have written, those of whom it was earlier', () => {
    const chain = newestChain(one('s10', 'l11-15@15000', 'l11-40@99000', 'l16-50@50000'));
    expect(short(chain?.logs ?? [])).toEqual(['l11-15', 'l16-50']);
  });

  test('a revision, from the snapshot before it', () => {
    const generations = catalog('s10', 'l11-20', 'l21-30', 's25', 'l31-40');
    const chain = findTarget(generations, { revision: 205 });
    expect(short([chain.snapshot, ...chain.logs])).toEqual(['s10', 'l11-20', 'l21-30']);
    expect(short([findTarget(generations, { revision: 260 }).snapshot])).toEqual(['s25']);
    expect(short([findTarget(generations, { revision: 100 }).snapshot])).toEqual(['s10']);
    for (const revision of [99, 401]) expect(() => findTarget(generations, { revision })).toThrow('does not hold');
  });

  test('a time, and the newest state', () => {
    const generations = catalog('s10', 'l11-20', 'l21-30', '2:s5@50000', '2:l6-9@60000');
    const at = (timeMs?: number): string[] => {
      const { snapshot, logs } = findTarget(generations, { timeMs });
      return short([snapshot, ...logs]);
    };
    expect(at(15_000)).toEqual(['s10', 'l11-20']);
    expect(at(49_999)).toEqual(['s10', 'l11-20', 'l21-30']);
    expect(at(55_000)).toEqual(['s5', 'l6-9']);
    expect(at()).toEqual(['s5', 'l6-9']);
    expect(() => at(9_999)).toThrow('does not hold');
  });

  test('of a cluster that went on while a copy of it was tried, not the copy', () => {
    const generations = catalog('s10', 'l11-20', 'l21-30', '2:s5@15000', '2:l6-9@16000');
    const from = (target: Target): [number, number[]] => {
      const chain = findTarget(generations, target);
      const others = otherChoices(generations, target, chain);
      return [chain.generation.name.number, others.map(({ generation }) => generation.name.number)];
    };
    expect(from({})).toEqual([1, [2]]);
    expect(from({ timeMs: 25_000 })).toEqual([1, [2]]);
    expect(from({ timeMs: 99_000 })).toEqual([1, [2]]);
    expect(from({ timeMs: 15_500 })).toEqual([2, [1]]);
    expect(from({ timeMs: 12_000 })).toEqual([1, []]);
    expect(from({ revision: 60 })).toEqual([2, []]);
    expect(from({ revision: 300 })).toEqual([1, []]);
    expect(from({ generation: 'g00000002' })).toEqual([2, []]);
  });

  test('another choice is told of where it may have been meant', () => {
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

  test('a generation without a snapshot is passed over', () => {
    expect(findTarget(catalog('s10', '2:l1-9'), {}).generation.name.number).toBe(1);
    expect(() => findTarget(catalog('2:l1-9'), {})).toThrow('not complete yet');
    expect(() => findTarget([], {})).toThrow('no backup found');
  });
});

describe('what becomes one, and what goes', () => {
  test('the objects of an hour that is over become one', () => {
    const generation = one('s1', 'l2-3', 'l4-5', 'l6-7', 'l9-10', 'l11-12', 'l13-14');
    const runs = mergeable(generation, { periodMs: 5000, nowMs: 14_500, bytesMax: 1000 });
    expect(runs.map(short)).toEqual([['l4-5', 'l6-7']]);
    const longer = mergeable(generation, { periodMs: 8000, nowMs: 16_500, bytesMax: 1000 });
    expect(longer.map(short)).toEqual([
      ['l2-3', 'l4-5', 'l6-7'],
      ['l9-10', 'l11-12', 'l13-14'],
    ]);
    expect(mergeable(generation, { periodMs: 8000, nowMs: 16_500, bytesMax: 250 }).map(short)).toEqual([
      ['l2-3', 'l4-5'],
      ['l9-10', 'l11-12'],
    ]);
  });

  test('an object whose content is in another one is not needed', () => {
    expect(short(coveredLogs(one('l1-10', 'l1-3', 'l4-10', 'l5-12', 'l13-14')))).toEqual(['l1-3', 'l4-10']);
  });

  test('of two with the same entries one stays', () => {
    expect(coveredLogs(one('l1-3@1', 'l1-3@2'))).toHaveLength(1);
  });

  test('what is kept of a time and of a number', () => {
    const generations = catalog('s10', 'l11-20', 's20', 'l21-30', 's30', 'l31-40', '2:s1@50000');
    const [first, own] = generations.map(({ name }) => name) as [GenerationName, GenerationName];
    const gone = (nowMs: number, keepMs: number, keepSnapshots = 0): string[] =>
      expiredWhileRunning(generations, own, { nowMs, keepMs, keepSnapshots });
    expect(gone(60_000, 100_000)).toEqual([]);
    // The snapshot at 20 s is followed by 20 s of its own generation and 10 s of the next.
    expect(gone(60_000, 30_000)).toEqual(['l11-20', 's10']);
    // The 10 s between the two generations are unverified, and do not count.
    expect(gone(60_000, 35_000)).toEqual([]);
    expect(gone(60_000, 0)).toEqual(['l11-20', 'l21-30', 'l31-40', 's10', 's20', 's30']);
    // The number is for the own generation: that before may be the only one with the data.
    expect(gone(60_000, 100_000, 1)).toEqual([]);
    // A member of the first cluster that wakes up leaves the second one's alone.
    const rules = { nowMs: 10 ** 9, keepMs: 0, keepSnapshots: 1 };
    expect(short(expired(generations, first, rules))).toEqual(['l11-20', 'l21-30', 's10', 's20']);
  });

  test('a generation before is kept for as long as it has the state of a moment that is kept', () => {
    const gone = (generations: readonly Generation[], own: number, nowMs: number): string[] =>
      expiredWhileRunning(
        generations,
        { number: own, tag: '00000000', key: 'plain' },
        { nowMs, keepMs: 10_000, keepSnapshots: 1 },
      );
    // The first cluster goes on, and the second was restored to try that.
    const beside = catalog('s10', 'l11-40', '2:s5@15000', '2:l6-9@16000');
    expect(gone(beside, 2, 45_000)).toEqual([]);
    // Both have ended when a third one begins. Only the time that the third one has run shows how long ago that was.
    expect(gone(beside, 3, 90_000)).toEqual([]);
    expect(gone([...beside, ...catalog('3:s1@90000')], 3, 95_000)).toEqual([]);
    expect(gone([...beside, ...catalog('3:s1@90000')], 3, 101_000)).toEqual(['l11-40', 's10', 'l6-9', 's5']);
    // The first snapshot may still be on its way.
    const without = catalog('l1-20', 'l21-30', '2:s1@25000');
    expect(gone(without, 2, 35_000)).toEqual(['l1-20']);
  });

  test('while a generation before is there, an own snapshot gets old enough to take its place', () => {
    const own: GenerationName = { number: 2, tag: '00000000', key: 'plain' };
    const gone = (nowMs: number, ...texts: readonly string[]): string[] =>
      expiredWhileRunning(catalog(...texts), own, { nowMs, keepMs: 10_000, keepSnapshots: 1 });
    const later = ['2:s2@22000', '2:l3-3@23000', '2:s3@23000'];
    expect(gone(24_000, 's10', '2:s1@20000', ...later)).toEqual(['s2']);
    expect(gone(30_000, 's10', '2:s1@20000', '2:s3@29000')).toEqual(['s10']);
    expect(gone(30_000, '2:s1@20000', '2:s3@29000')).toEqual(['s1']);
    // The cluster before goes on: there is always one, and never the whole log since the first.
    expect(gone(31_000, 's10@31000', '2:s1@20000', '2:s3@29000', '2:s4@30000', '2:s5@31000')).toEqual(['s4']);
    expect(gone(39_000, 's10@39000', '2:s1@20000', '2:l2-3@29000', '2:s3@29000', '2:s9@39000')).toEqual(['l2-3', 's1']);
  });
});
