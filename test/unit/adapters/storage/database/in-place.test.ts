/** Reads of blocks that copy no value. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { commit, withView } from '../../../../conformance/backend/support.ts';
import { withSmallJournal } from '../../../../support/databases.ts';
import { MemoryBackend } from '../../../../support/memory-backend.ts';

async function stored(sizes: readonly number[]) {
  const database = withSmallJournal(Object.assign(new MemoryBackend(), { replaceBy: () => {} }), 2000, 256);
  await commit(database, (batch) => {
    for (const [at, size] of sizes.entries())
      batch.put('rev', Uint8Array.of(2 * at), new Uint8Array(size).fill(at + 1));
  });
  return database;
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

test('a scan by blocks visits the same rows as a scan by rows, below a write buffer', async () => {
  const sizes = fc.array(fc.constantFrom(0, 5, 9, 20, 30, 512, 513), { minLength: 1, maxLength: 60, size: 'max' });
  let longestRun = 0;
  await fc.assert(
    fc.property(sizes, fc.array(fc.tuple(fc.nat(120), fc.boolean())), fc.nat(130), async (sizes, changes, end) => {
      const buffer = new WriteBuffer(await stored(sizes));
      for (const [key, isPut] of changes)
        if (isPut) buffer.put('rev', Uint8Array.of(key), Uint8Array.of(255));
        else buffer.delete('rev', Uint8Array.of(key));
      const before = Uint8Array.of(end);
      const scan = (isByBlock: boolean) => {
        const rows: string[][] = [];
        const takeRow = (bytes: Uint8Array, key: number, value: number, to: number) =>
          rows.push([bytes.subarray(key, value), bytes.subarray(value, to)].map(hex));
        const cursor = buffer.cursor('rev');
        for (let isRow = cursor.seek(EMPTY); isRow && cursor.compareKey(before) < 0; isRow = cursor.next()) {
          expect(cursor.valueBytes()).toBe(cursor.value.length);
          const run = isByBlock ? cursor.visitShortRows({ takeRow }, before) : 0;
          if (run === 0) rows.push([cursor.key, cursor.value].map(hex));
          longestRun = Math.max(longestRun, run);
        }
        return rows;
      };
      expect(scan(true)).toEqual(scan(false));
    }),
    { seed: 1 },
  );
  expect(longestRun).toBeGreaterThan(3);
});

test('poisoning reveals a planted reference to a visited value', async () => {
  withView(await stored([5000]), (view) => {
    let kept = EMPTY;
    view.visit('rev', Uint8Array.of(0), { take: (bytes, start, end) => (kept = bytes.subarray(start, end)) });
    expect(new Set(kept)).toEqual(new Set([0xdb]));
    expect(new Set(view.get('rev', Uint8Array.of(0)))).toEqual(new Set([1]));
  });
});
