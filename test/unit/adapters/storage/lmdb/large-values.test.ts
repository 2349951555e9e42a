import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { LargeValues } from '#adapters/storage/lmdb/reader/large-values.ts';
import { ThreadPageCache } from '#adapters/storage/lmdb/reader/page-cache.ts';
import { PageFile } from '#adapters/storage/lmdb/reader/page-file.ts';
import { LARGE_VALUE_START } from '#adapters/storage/lmdb/tree-pages.ts';

const PAGE_BYTES = 4096;
const PAGES = 400;

function setUp() {
  const random = new SeededRandom(1);
  const content = Buffer.alloc(PAGES * PAGE_BYTES).map(() => random.below(256));
  const reads: number[] = [];
  const file = new PageFile(-1, PAGE_BYTES, new ThreadPageCache(), '');
  file.readBytes = (into, length, page) => {
    const bytes = content.subarray(page * PAGE_BYTES, page * PAGE_BYTES + length);
    into.set(bytes);
    reads.push(length);
    return bytes.length;
  };
  const values = new LargeValues(file);
  const readsCorrectly = (page: number, length: number): boolean => {
    let lent = Buffer.alloc(0);
    values.visit(page, length, { take: (bytes, start, end) => void (lent = Buffer.from(bytes.subarray(start, end))) });
    return lent.equals(content.subarray(page * PAGE_BYTES + LARGE_VALUE_START).subarray(0, length));
  };
  return { random, reads, readsCorrectly };
}

test('large values of any length are read correctly, in any order', () => {
  const { random, readsCorrectly } = setUp();
  for (let i = 0, page = 0; i < 3000; i++) {
    page = Math.abs(page + random.below(9) - 2) % 300;
    expect(readsCorrectly(page, 2000 + random.below(i % 50 === 0 ? 300_000 : 9000))).toBe(true);
  }
});

test('adjacent large values share read-ahead, which stops at the end of the file', () => {
  const { reads, readsCorrectly } = setUp();
  for (let page = 2; page < PAGES; page += 2) expect(readsCorrectly(page, 5000)).toBe(true);
  expect(reads.length).toBeLessThan(25);
  expect(() => readsCorrectly(PAGES - 1, 5000)).toThrow('cut short');
});

test('there is no read-ahead for scattered large values', () => {
  const { reads, readsCorrectly } = setUp();
  for (const page of [100, 50, 60, 300]) readsCorrectly(page, 5000);
  expect(new Set(reads)).toEqual(new Set([LARGE_VALUE_START + 5000]));
});
