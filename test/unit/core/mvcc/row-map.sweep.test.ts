import { describe, expect, test } from 'vitest';
import { EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { MapLayer } from '#core/mvcc/layer.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import { RowMap } from '#core/mvcc/row-map.ts';
import { sampleOf } from '../../../support/test-length.ts';

function randomKey(random: SeededRandom): string {
  const length = random.below(5);
  return Array.from({ length }, () => 'ab\0\xff'[random.below(4)]).join('') + String(random.below(300));
}

/** Values are stored in three ways. The lengths lie on both sides of the threshold between two of them. */
function randomValue(random: SeededRandom): Uint8Array {
  const length = [0, 1, 63, 64, 65, 66, 300][random.below(8)];
  return length === undefined ? DELETED : Uint8Array.from({ length }, () => random.below(256));
}

const textOf = (value?: Uint8Array) => value && (value === DELETED ? 'deleted' : toBinaryString(value));

function walk(map: RowMap, from = '') {
  const rows = [];
  const cursor = map.cursor();
  for (let live = cursor.seek(fromBinaryString(from)); live; live = cursor.next()) {
    rows.push([textOf(cursor.key), textOf(cursor.value)]);
  }
  expect(cursor.live).toBe(false);
  return rows;
}

/** Keys that defeat a node's prefix or its heads, or that sit on their edges. */
const KEY_SHAPES: Record<string, (random: SeededRandom, count: number) => string> = {
  'several long prefixes': (random) =>
    `/registry/${['pods', 'podtemplates', 'leases/kube-node-lease'][random.below(3)]}/n-${random.below(3000)}`,
  'equal heads': (random) =>
    `${random.below(3)}${'x'.repeat(40)}${random.below(20)}${'y'.repeat(9)}${random.below(60)}`,
  'prefixes of each other': (random) => 'k' + '\0'.repeat(random.below(1100)) + '\xff'.repeat(random.below(3)),
  'bytes around the sign bit': (random) =>
    Array.from({ length: 1 + random.below(9) }, () => '\0\x7f\x80\xff'[random.below(4)]).join(''),
  'mostly ascending': (random, count) => String(100_000 + (random.below(20) === 0 ? random.below(count + 1) : count)),
};

describe('RowMap', () => {
  test.each(sampleOf(Object.entries(KEY_SHAPES)))(
    'it and its forks equal sorted lists, for keys with %s',
    (_, keyOf) => {
      const random = new SeededRandom(7);
      const generations: [RowMap, Map<string, string>][] = [];
      let [map, model] = [new RowMap(), new Map<string, string>()];
      for (let i = 0; i < 4000; i++) {
        if (random.below(400) === 0) {
          generations.push([map, model]);
          // A commit that fails abandons its fork.
          map.fork().set(fromBinaryString(keyOf(random, i)), fromBinaryString('abandoned'));
          [map, model] = [map.fork(), new Map(model)];
        }
        const key = keyOf(random, i);
        expect(map.set(fromBinaryString(key), fromBinaryString(String(i)))).toBe(!model.has(key));
        model.set(key, String(i));
      }
      expect(generations.length).toBeGreaterThan(3);
      for (const [rows, expected] of [...generations, [map, model] as const]) {
        const sorted = [...expected].sort(([a], [b]) => (a < b ? -1 : 1));
        expect(walk(rows).join() === sorted.join()).toBe(true);
        const cursor = rows.cursor();
        for (let i = 0; i < 200; i++) {
          const whole = keyOf(random, random.below(4000));
          const text = i % 4 === 0 ? whole.slice(0, random.below(whole.length + 1)) : whole;
          const key = fromBinaryString(text);
          expect(textOf(rows.get(key))).toBe(expected.get(text));
          expect(cursor.seek(key) ? textOf(cursor.key) : undefined).toBe(sorted.find(([k]) => k >= text)?.[0]);
          expect(textOf(rows.last(key)?.key)).toBe(sorted.findLast(([k]) => k < text)?.[0]);
        }
      }
    },
  );

  test.each(sampleOf([1, 2, 3, 4, 5, 6]))('equals a sorted list of rows, seed %i', (seed) => {
    const random = new SeededRandom(seed);
    const map = new RowMap();
    const model = new Map<string, string | undefined>();
    let key = fromBinaryString('a');
    for (let i = 0; i < 4000; i++) {
      // A key that was just looked up is often the next to be set.
      if (random.below(2) === 0) key = fromBinaryString(randomKey(random));
      const value = randomValue(random);
      expect(map.set(key, value)).toBe(!model.has(toBinaryString(key)));
      model.set(toBinaryString(key), textOf(value));
      expect(map.size).toBe(model.size);
      if (i % 3 === 1) continue;
      const other = randomKey(random);
      key = fromBinaryString(other);
      expect(textOf(map.get(key))).toBe(model.get(other));
      if (i % 200 !== 0) continue;
      const sorted = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
      expect(walk(map)).toEqual(sorted);
      expect(walk(map, other)).toEqual(sorted.filter(([k]) => k >= other));
      const last = map.last(key);
      expect(last && [textOf(last.key), textOf(last.value)]).toEqual(sorted.findLast(([k]) => k < other));
    }
    const keys = [...model.keys()].sort();
    const lasts = [...keys.map(fromBinaryString), undefined].map((before) => textOf(map.last(before)?.key));
    expect(lasts).toEqual([undefined, ...keys]);
  });

  test('keeps ascending, descending and interleaved inserts in order', () => {
    for (const order of [(i: number) => i, (i: number) => 999 - i, (i: number) => (i * 7) % 1000]) {
      const map = new RowMap();
      for (let i = 0; i < 1000; i++) map.set(fromBinaryString(String(1000 + order(i))), EMPTY);
      expect(walk(map)).toEqual(Array.from({ length: 1000 }, (_, i) => [String(1000 + i), '']));
    }
  });

  test("stores keys of a block's size or larger between short ones", () => {
    const map = new RowMap();
    const lengths = [1, 65_526, 2, 65_527, 3, 65_528, 4, 1_500_000, 5];
    for (const length of lengths) map.set(new Uint8Array(length), fromBinaryString('v'));
    const rows = walk(map).map(([key, value]) => [key?.length, value]);
    expect(rows).toEqual(lengths.toSorted((a, b) => a - b).map((length) => [length, 'v']));
  });

  test('does not change a returned value when its row is replaced', () => {
    const map = new RowMap();
    const key = fromBinaryString('k');
    map.set(key, fromBinaryString('old'));
    const old = map.get(key);
    map.set(key, fromBinaryString('new'));
    expect([textOf(old), textOf(map.get(key))]).toEqual(['old', 'new']);
  });

  test('is empty at first', () => {
    const map = new RowMap();
    expect([map.size, map.last(), map.get(new Uint8Array([1])), walk(map)]).toEqual([0, undefined, undefined, []]);
  });

  test('a layer counts the memory of replaced rows, so that they trigger a flush', () => {
    const layer = new MapLayer();
    for (let i = 0; i < 100; i++) layer.set('meta', new Uint8Array(1), new Uint8Array(1000));
    expect(layer.rows).toBe(1);
    expect(layer.bytes).toBeGreaterThan(100_000);
  });
});
