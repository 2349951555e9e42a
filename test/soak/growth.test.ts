import { expect, test } from 'vitest';
import { trendsOf, type Sample } from './growth.ts';

const run = (descriptors: (at: number) => number, count = 100): Sample[] =>
  Array.from({ length: count }, (_, at) => ({
    progress: at / count,
    owner: 'm1',
    readings: { descriptors: descriptors(at) },
  }));

test.each<[string, boolean, (at: number) => number]>([
  ['a steady rise', true, (at) => at],
  ['a rise beneath larger peaks', true, (at) => (at % 2 === 0 ? 1000 : at)],
  ['a rise that begins in the second half', true, (at) => Math.max(0, at - 70)],
  ['a rise within the allowance', false, (at) => at / 10],
  ['a warm-up that ends in the first half', false, (at) => Math.min(at, 50)],
  ['peaks that become more frequent', false, (at) => (at > 75 && at % 2 === 0 ? 1000 : 10)],
])('%s counts as growth: %s', (_, isGrowing, descriptors) => {
  expect(trendsOf(run(descriptors))).toMatchObject([{ owner: 'm1', measure: 'descriptors', isGrowing }]);
});

test('a run with too few samples has no verdict', () => {
  expect(() => trendsOf(run(() => 1, 12))).toThrow('only 3 samples of descriptors');
});
