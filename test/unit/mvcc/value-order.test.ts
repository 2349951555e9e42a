import { expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { encodeKeyValue } from '../../../src/mvcc/key-value.ts';
import { KeyValueLoader, compareValues } from '../../../src/mvcc/value-order.ts';

test('values compare as their bytes do, also empty ones, equal ones, and those that differ late', () => {
  const random = new SeededRandom(3);
  const loader = new KeyValueLoader();
  const all = Array.from({ length: 400 }, (_, at) => {
    const value = Buffer.alloc(random.below(14) + (random.below(20) === 0 ? 20_000 : 0));
    for (let changes = random.below(3); changes > 0; changes--) {
      value[value.length - 1 - random.below(14)] = random.below(2) === 0 ? 1 : 0xff;
    }
    const kv = encodeKeyValue(Buffer.from(`k${at}`), 2, 3, 1, value, BigInt(random.below(2)));
    loader.take(Buffer.concat([Buffer.of(9), kv, Buffer.of(9)]), 1, 1 + kv.length);
    return { value, kv, loaded: must(loader.last, 'loaded') };
  });
  for (const a of all) {
    expect(Buffer.compare(a.loaded.kv, a.kv)).toBe(0);
    const found = all.map((b) => Math.sign(compareValues(a.loaded, b.loaded)));
    expect(found).toEqual(all.map((b) => Buffer.compare(a.value, b.value)));
  }
});
