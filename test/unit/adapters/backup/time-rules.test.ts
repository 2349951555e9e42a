/** The decision table of --at-time: each rule, next to a similar backup to which it does not apply. */
import { expect, test } from 'vitest';
import { readCatalog } from '#adapters/backup/catalog.ts';
import { clockRecordText } from '#adapters/backup/clock-records.ts';
import { historyRecordText } from '#adapters/backup/history-records.ts';
import { objectText } from '#adapters/backup/names.ts';
import { findTarget } from '#adapters/backup/target.ts';
import { candidateOf, decide } from '#adapters/backup/time-rules.ts';
import { HOUR_MS } from './clock-rig.ts';

/** A snapshot and the log objects after it. */
interface Written {
  readonly hours: readonly number[];
  /** Default: 1. */
  readonly terms?: readonly number[];
  /** Default: 1, 2, 3 and so on. */
  readonly indexes?: readonly number[];
  readonly isOtherCluster?: true;
  /** The last hour in the backup when the writer began with a clock that was behind. */
  readonly foundHour?: number;
}

function objectNames({ hours, terms, indexes, isOtherCluster, foundHour }: Written, position: number): string[] {
  const generation = { number: position + 1, tag: isOtherCluster ? 'f0f00000' : 'c1c10000', key: 'plain' };
  const indexAt = (at: number): number => indexes?.[at] ?? at + 1;
  return hours.flatMap((hour, at) => {
    const index = indexAt(at);
    const end = { index, revision: index, term: terms?.[at] ?? 1, timeMs: hour * HOUR_MS, mark: undefined };
    if (at > 0) return objectText({ kind: 'log', generation, first: indexAt(at - 1) + 1, end });
    const snapshot = objectText({ kind: 'snapshot', generation, end });
    if (foundHour === undefined) return snapshot;
    return [
      snapshot,
      clockRecordText(generation, { ...end, kind: 'start', sequence: 0, previousMs: foundHour * HOUR_MS }),
    ];
  });
}

/** Every case restores hour 20. */
const TIME_MS = 20 * HOUR_MS;
const RUNNING: Written = { hours: [10, 30] };
const DOWN: Written = { hours: [10, 30], terms: [1, 3], indexes: [1, 9] };
const SET_BACK: Written = { hours: [10, 30, 15, 25] };
const NEXT_LEADER: Written = { hours: [15, 19], terms: [2, 2], indexes: [5, 6] };

const CASES: [name: string, first: Written, second: Written, rule: string, taken: 1 | 2 | 'refused'][] = [
  ['a later leader of the same cluster wins over the generation that was down', DOWN, NEXT_LEADER, 'newest', 2],
  ['the covering generation wins over another cluster', DOWN, { ...NEXT_LEADER, isOtherCluster: true }, 'covering', 1],
  ['a successor that ran during the downtime wins', DOWN, { hours: [15, 25], foundHour: 30 }, 'covering', 2],
  ['an ambiguous time is refused even if another generation covers it', SET_BACK, RUNNING, 'ambiguous', 'refused'],
  ['an ambiguous time is refused next to a stopped generation', SET_BACK, { hours: [5] }, 'covering', 'refused'],
  [
    'a time is refused if the clock went back between the generations',
    RUNNING,
    { hours: [15, 25], foundHour: 30 },
    'repeated',
    'refused',
  ],
  [
    'a time is refused if the clock went back over it in the first generation',
    { hours: [10, 30, 12] },
    { hours: [15, 25] },
    'repeated',
    'refused',
  ],
  [
    'the covering generation wins if the second clock never came near the time',
    RUNNING,
    { hours: [5], foundHour: 30 },
    'covering',
    1,
  ],
  [
    'a time in a downtime is refused if the clock may have repeated it',
    DOWN,
    { hours: [5], foundHour: 30 },
    'repeated downtime',
    'refused',
  ],
  ['the later of two covering generations wins', RUNNING, { hours: [15, 25] }, 'covering', 2],
  ['the covering generation wins over a test restore that has ended', RUNNING, { hours: [15, 19] }, 'covering', 1],
  ['the covering generation wins over one that began later', RUNNING, { hours: [31, 40] }, 'covering', 1],
  ['late writes of a deposed leader do not count as covering the time', RUNNING, NEXT_LEADER, 'newest', 2],
  ['the successor wins if both generations ended before the time', { hours: [1, 5] }, { hours: [6, 7] }, 'newest', 2],
  [
    'the cluster that outlived a test restore wins if both ended before the time',
    { hours: [1, 9] },
    { hours: [6, 7] },
    'newest',
    1,
  ],
];

function expectDecision(names: readonly string[], rule: string, taken: number | 'refused'): void {
  // The rules apply unless two open histories hold the time.
  const records = names.map((name) => historyRecordText(name.split('/')[0]!, { id: '0'.repeat(16), began: 'empty' }));
  const generations = readCatalog([...names, ...new Set(records)].map((name) => ({ name, bytes: 1 })));
  expect(decide(generations.flatMap((generation) => candidateOf(generation, TIME_MS) ?? [])).rule).toBe(rule);
  const find = (): number => findTarget(generations, { timeMs: TIME_MS }).generation.name.number;
  if (taken === 'refused') expect(find).toThrow('is ambiguous');
  else expect(find()).toBe(taken);
}

test.each(CASES)('--at-time: %s', (_name, first, second, rule, taken) => {
  expectDecision([...objectNames(first, 0), ...objectNames(second, 1)], rule, taken);
});

test('--at-time: a generation that ran at that time wins, even with a gap in its log', () => {
  const withGap = objectNames({ hours: [10, 25, 30] }, 0).toSpliced(1, 1);
  expectDecision([...withGap, ...objectNames({ hours: [5], foundHour: 30 }, 1)], 'newest', 1);
});
