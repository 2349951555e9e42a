import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import type { RangeRequest, RangeResult } from '../../../src/ui/api.ts';
import { ENTRIES_PER_PAGE, isFolder, listPage } from '../../../src/ui/key-listing.ts';
import type { KeyValue } from '../../../src/ui/key-value.ts';

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();
const bytes = (key: string): Uint8Array => new TextEncoder().encode(key);

test('pagination lists each key or folder once, with at most two range requests per entry', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SeededRandom(seed);
    // A size of 0 stands for a key.
    const sizes = Array.from({ length: 95 + random.below(10) }, () => [0, 0, 0, 1, 7, 50, 120][random.below(7)] ?? 0);
    const expected = sizes.map((size, n) => `/p/${1000 + n}${size === 0 ? '' : `/ ${size}`}`);
    const keys = sizes.flatMap((size, n) =>
      size === 0 ? [`/p/${1000 + n}`] : Array.from({ length: size }, (_, k) => `/p/${1000 + n}/x/${1000 + k}`),
    );
    let ranges = 0;
    const range = ({ key, rangeEnd, limit = 0 }: RangeRequest): Promise<RangeResult> => {
      ranges++;
      const [from, to] = [text(key), text(rangeEnd)];
      const found = keys.filter((one) => one >= from && one < to);
      const kvs = found.slice(0, limit).map((one) => ({ key: bytes(one) }) as KeyValue);
      return Promise.resolve({ revision: 9, kvs, more: found.length > limit, count: found.length });
    };
    const listed: string[] = [];
    const prefix = bytes('/p/');
    for (let start: Uint8Array | undefined = prefix; start !== undefined;) {
      ranges = 0;
      const { entries, next } = await listPage(
        { range },
        { prefix, start, isFlat: false, revision: 0, seekRevision: 0 },
      );
      listed.push(...entries.map((one) => (isFolder(one) ? `${text(one.prefix)} ${one.keys}` : text(one.key))));
      expect(entries.length).toBe(
        next === undefined ? expected.length % ENTRIES_PER_PAGE || ENTRIES_PER_PAGE : ENTRIES_PER_PAGE,
      );
      expect(ranges).toBeLessThanOrEqual(2 * entries.length + 1);
      start = next;
    }
    expect(listed, `seed ${seed}`).toEqual(expected);
  }
});
