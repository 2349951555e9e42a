import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { HUGE_WRITES } from './huge-writes.ts';
import { type Plan, planOf } from './plan.ts';
import { PROGRAMS } from './programs.ts';

function thirtyPlans(seed: number): Plan[] {
  const round = { seed, random: new SeededRandom(seed), directory: '', note: () => {} };
  return Array.from({ length: 30 }, (_, at) => planOf({ ...round, number: at + 1 }, {}));
}

test.for([1, 2, 3])('thirty rounds of seed %d have every program, route and large limit', (seed) => {
  const drawn = thirtyPlans(seed).flatMap(({ loads, conditions, memoryMib }) => [...loads, ...conditions, memoryMib]);
  expect(drawn).toEqual(
    expect.arrayContaining([
      ...Object.keys({ ...PROGRAMS, ...HUGE_WRITES }),
      'proxy',
      'distance',
      'compactions',
      2048,
      16_384,
    ]),
  );
});

test('no round compacts the history that its load watches', () => {
  const round = { seed: 1, number: 1, random: new SeededRandom(1), directory: '', note: () => {} };
  expect(planOf(round, { only: ['cleanup', 'compactions', 'proxy'] }).conditions).toEqual(['proxy']);
});
