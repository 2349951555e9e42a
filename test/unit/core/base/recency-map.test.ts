import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { RecencyMap } from '#core/base/recency-map.ts';

test('a RecencyMap keeps the entries and the order of a list that is sorted by last use', () => {
  const random = new SeededRandom(1);
  const map = new RecencyMap<number, number>(4);
  let list: [number, number][] = [];
  for (let step = 0; step < 1000; step++) {
    const key = random.below(7);
    const found = list.find(([each]) => each === key);
    list = list.filter((entry) => entry !== found);
    const choice = random.below(20);
    if (choice < 9) {
      map.set(key, step);
      list = [...list.slice(-3), [key, step]];
    } else if (choice < 15) {
      expect(map.use(key)).toBe(found?.[1]);
      if (found !== undefined) list.push(found);
    } else if (choice < 19) {
      map.delete(key);
    } else {
      map.clear();
      list = [];
    }
    expect([map.size, ...map]).toEqual([list.length, ...list]);
  }
});
