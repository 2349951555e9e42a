import { crc32 as zlibCrc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { crc32cRange as portableCrc32c } from '#core/base/crc32c.ts';
import { SeededRandom } from '#core/base/random.ts';
import { crc32, crc32cRange, GatheredCrc32c } from '#adapters/storage/checksums.ts';

const random = new SeededRandom(12);
const MEMORY = Uint8Array.from({ length: 40_000 }, () => random.below(256));

test('the add-on gives the checksums of zlib and of the table method', () => {
  for (const bytesMax of [3, 700, 5000, 39_000]) {
    const gathered = new GatheredCrc32c();
    let [ieee, castagnoli] = [0, 0];
    expect(gathered.value).toBe(0);
    for (let part = 0; part < 100; part++) {
      const view = MEMORY.subarray(random.below(20));
      const start = random.below(20);
      const end = start + random.below(bytesMax);
      const bytes = view.subarray(start, end);
      const actual = [crc32(bytes, ieee), crc32cRange(castagnoli, view, start, end)];
      gathered.take(view, start, end);
      [ieee, castagnoli] = [zlibCrc32(bytes, ieee), portableCrc32c(castagnoli, view, start, end)];
      expect([...actual, gathered.value], `part ${part} of up to ${bytesMax} bytes`).toEqual([
        ieee,
        castagnoli,
        castagnoli,
      ]);
    }
  }
});
