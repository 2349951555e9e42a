import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { encodeKeyValue } from '#core/mvcc/key-value.ts';
import { ValueOrder } from '#core/mvcc/value-order.ts';

test('values sort by their bytes, including empty values, equal values and long common prefixes', () => {
  const random = new SeededRandom(3);
  const order = new ValueOrder();
  const all = Array.from({ length: 400 }, (_, at) => {
    const value = Buffer.alloc(random.below(14) + (random.below(20) === 0 ? 20_000 : 0));
    for (let changes = random.below(3); changes > 0; changes--) {
      value[value.length - 1 - random.below(14)] = random.below(2) === 0 ? 1 : 0xff;
    }
    const kv = encodeKeyValue(Buffer.from(`k${at}`), 2, 3, 1, value, BigInt(random.below(2)));
    order.take(Buffer.concat([Buffer.of(9), kv, Buffer.of(9)]), 1, 1 + kv.length);
    return { value, kv, at };
  });
  for (const a of all) {
    const lent: Uint8Array[] = [];
    order.visit(a.at, { take: (bytes, start, end) => lent.push(bytes.subarray(start, end)) });
    expect(Buffer.compare(Buffer.concat(lent), a.kv)).toBe(0);
    const found = all.map((b) => Math.sign(order.compare(a.at, b.at)));
    expect(found).toEqual(all.map((b) => Buffer.compare(a.value, b.value)));
  }
});
