/** Rows of table `rev` are mostly appended and read in order. Any other order must work too. */
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { WriteInstructions } from '#adapters/storage/lmdb/native/write-instructions.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { commit, withView } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

test('revision rows written in any order are all stored, also across restarts', async () => {
  const dir = tempDir('quorate-revisions-');
  const path = join(dir, 'data.mdb');
  const random = new SeededRandom(7);
  const expected = new Map<number, number>();
  let backend = openDatabase({ path, noSync: true });
  let newest = 0;
  for (let round = 0; round < 300; round++) {
    await commit(backend, (batch) => {
      for (let i = random.below(20); i > 0; i--) {
        // The newest rows may be deleted, as by a compaction. Lower ones are then last.
        const revision = random.below(4) === 0 ? 1 + random.below(newest + 1) : ++newest;
        const isDeleted = random.below(6) === 0;
        if (isDeleted) batch.delete('rev', encodeRevision(revision, 0));
        else batch.put('rev', encodeRevision(revision, 0), Uint8Array.of(round % 256));
        if (isDeleted) expected.delete(revision);
        else expected.set(revision, round % 256);
      }
    });
    if (random.below(20) > 0) continue;
    backend.close();
    backend = openDatabase({ path, noSync: true });
  }
  const found = withView(backend, (view) => {
    const rows: [Uint8Array, number | undefined][] = [];
    const cursor = view.cursor('rev');
    for (let isRow = cursor.seek(Uint8Array.of(0)); isRow; isRow = cursor.next())
      rows.push([cursor.key, cursor.value[0]]);
    return rows;
  });
  const sorted = [...expected].sort(([a], [b]) => a - b);
  expect(found).toEqual(sorted.map(([revision, value]) => [encodeRevision(revision, 0), value]));
  backend.close();
});

test('every revision row is found, in any order of reads', async () => {
  const dir = tempDir('quorate-revisions-');
  const backend = openDatabase({ path: join(dir, 'data.mdb'), noSync: true });
  const random = new SeededRandom(8);
  const rows = new Map<string, number>();
  const name = (main: number, sub: number): string => `${main}/${sub}`;
  await commit(backend, (batch) => {
    for (let main = 1; main <= 400; main++) {
      for (let sub = 0; sub < 1 + random.below(3); sub++) {
        if (random.below(10) === 0) continue;
        const bytes = random.below(300);
        batch.put('rev', encodeRevision(main, sub), new Uint8Array(bytes));
        rows.set(name(main, sub), bytes);
      }
    }
  });
  withView(backend, (view) => {
    const cursor = view.cursor('rev');
    let [main, sub] = [1, 0];
    for (let read = 0; read < 20_000; read++) {
      // Mostly the next row, as in a list of objects that were written consecutively.
      if (random.below(8) === 0) [main, sub] = [random.below(402), random.below(3)];
      else if (random.below(3) === 0) sub++;
      else [main, sub] = [main + 1, 0];
      const key = encodeRevision(main, sub);
      let found: number | undefined;
      if (random.below(2) === 0) found = view.get('rev', key)?.length;
      else view.visit('rev', key, { take: (_, start, end) => void (found = end - start) });
      expect([main, sub, found]).toEqual([main, sub, rows.get(name(main, sub))]);
      if (random.below(5) === 0) cursor.seek(encodeRevision(random.below(400), 0));
    }
  });
  backend.close();
});

test('appended revisions take less than 1.2 times the size of their values', async () => {
  const dir = tempDir('quorate-revisions-');
  const backend = openDatabase({ path: join(dir, 'data.mdb'), noSync: true });
  const [rows, valueBytes] = [20_000, 300];
  for (let revision = 1; revision <= rows; revision += 100) {
    await commit(backend, (batch) => {
      for (let i = 0; i < 100; i++) batch.put('rev', encodeRevision(revision + i, 0), new Uint8Array(valueBytes));
    });
  }
  expect(backend.sizeInUseBytes()).toBeLessThan(1.2 * rows * valueBytes);
  backend.close();
});

test('an append does not write the previous large value again', async () => {
  const dir = tempDir('quorate-revisions-');
  const backend = openDatabase({ path: join(dir, 'data.mdb'), noSync: true });
  const puts = vi.spyOn(WriteInstructions.prototype, 'put');
  const [rows, valueBytes] = [10, 40_000];
  for (let revision = 1; revision <= rows; revision++) {
    await commit(backend, (batch) => batch.put('rev', encodeRevision(revision, 0), new Uint8Array(valueBytes)));
  }
  const large = puts.mock.calls.filter(([, , value]) => value.length > valueBytes);
  puts.mockRestore();
  expect(large.length).toBe(rows);
  withView(backend, (view) => expect(view.last('rev')?.key).toEqual(encodeRevision(rows, 0)));
  backend.close();
});
