/** No damage to a stored block or journal row yields a wrong row, or hides one. */
import { expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { ALL_TABLES, type StoredBackend, type Table } from '#core/mvcc/backend.ts';
import { DamagedDataError } from '#core/base/damage.ts';
import { BlockCache } from '#adapters/storage/database/block-cache.ts';
import { BlockView } from '#adapters/storage/database/block-view.ts';
import { bytes, commit, scan, withView } from '../../../../conformance/backend/support.ts';
import { withSmallJournal } from '../../../../support/databases.ts';
import { MemoryBackend } from '../../../../support/memory-backend.ts';
import { sampleOf, SWEEP_STRIDE } from '../../../../support/test-length.ts';

const USED: readonly Table[] = ['rev', 'cur', 'meta'];
const KEYS = Array.from({ length: 24 }, (_, at) => bytes(`key ${at}`));

function open(file: MemoryBackend): StoredBackend {
  return withSmallJournal(Object.assign(file, { replaceBy: () => {} }), 2000, 256);
}

/** A database with several blocks per table, long values, and rows in the journal. */
async function filled(): Promise<MemoryBackend> {
  const file = new MemoryBackend();
  const database = open(file);
  await commit(database, (batch) => {
    for (const [at, key] of KEYS.entries()) {
      for (const table of USED)
        batch.put(table, key, new Uint8Array(table === 'rev' && at % 8 === 0 ? 600 : 9).fill(at));
    }
  });
  await commit(database, (batch) => batch.put('cur', KEYS[3]!, bytes('journaled')));
  await commit(database, (batch) => batch.delete('cur', KEYS[4]!));
  return file;
}

function storedRows(file: MemoryBackend): { table: Table; key: Uint8Array; value: Uint8Array }[] {
  return withView(file, (view) =>
    ALL_TABLES.flatMap((table) => {
      const rows = [];
      const cursor = view.cursor(table);
      for (let isRow = cursor.seek(EMPTY); isRow; isRow = cursor.next()) {
        rows.push({ table, key: cursor.key, value: cursor.value });
      }
      return rows;
    }),
  );
}

function orDamaged<T>(read: () => T): T | 'damaged' {
  try {
    return read();
  } catch (error) {
    if (error instanceof DamagedDataError) return 'damaged';
    throw error;
  }
}

/** The result of every scan and of every point read. */
function readAll(file: MemoryBackend): string[] | 'damaged' {
  const database = orDamaged(() => open(file));
  if (database === 'damaged') return database;
  const direct = withView(database, (view) =>
    USED.flatMap((table) => [
      orDamaged(() => scan(view, table).join()),
      ...KEYS.map((key) => orDamaged(() => String(view.get(table, key)))),
      ...KEYS.map((key) => orDamaged(() => String(view.last(table, key)?.key))),
    ]),
  );
  return [
    ...direct,
    ...withView(file, (view) => readCached(new BlockView(view, undefined, undefined, new BlockCache()))),
  ];
}

/** The second pass fills the cache, and the third reads from it. */
function readCached(view: BlockView): string[] {
  return [...KEYS, ...KEYS, ...KEYS.slice(0, 9)].map((key) => orDamaged(() => String(view.get('rev', key))));
}

/** Each read either fails or returns what it returned before, and at least one fails. */
async function expectDetected(
  intact: MemoryBackend,
  before: readonly string[],
  damage: Parameters<typeof commit>[1],
): Promise<void> {
  const file = intact.afterCrash();
  await commit(file, damage);
  const after = readAll(file);
  if (after === 'damaged') return;
  expect(after.filter((result, at) => result !== 'damaged' && result !== before[at])).toEqual([]);
  expect(after).toContain('damaged');
}

test('a flipped bit in any stored byte is detected', { timeout: 300_000 }, async () => {
  const intact = await filled();
  const before = readAll(intact) as string[];
  expect(before).not.toContain('damaged');
  expect(new Set(storedRows(intact).map(({ table }) => table))).toEqual(new Set([...USED, 'journal']));
  for (const { table, key, value } of storedRows(intact)) {
    for (let at = 0; at < value.length; at += SWEEP_STRIDE * (at < 64 ? 1 : 7)) {
      await expectDetected(intact, before, (batch) =>
        batch.put(table, key, value.with(at, value[at]! ^ (1 << (at % 8)))),
      );
    }
  }
});

test('a missing, zeroed, truncated or misplaced block or journal row is detected', async () => {
  const intact = await filled();
  const before = readAll(intact) as string[];
  const rows = storedRows(intact);
  for (const row of sampleOf(rows)) {
    const { table, key, value } = row;
    await expectDetected(intact, before, (batch) => batch.delete(table, key));
    const others = rows.filter((other) => other !== row).map((other) => other.value);
    for (const wrong of [new Uint8Array(value.length), value.subarray(0, -1), EMPTY, ...others]) {
      await expectDetected(intact, before, (batch) => batch.put(table, key, wrong));
    }
  }
});

test('rewriting a block does not give a damaged value a valid checksum', async () => {
  const file = await filled();
  const { key, value } = storedRows(file).find((row) => row.table === 'rev')!;
  await commit(file, (batch) => batch.put('rev', key, value.with(value.length - 1, 0xff)));
  const database = open(file);
  await commit(database, (batch) => batch.put('rev', bytes('a'), bytes('beside the damaged value')));
  withView(database, (view) => expect(() => view.get('rev', KEYS[0]!)).toThrow('a value has a wrong checksum'));
});

test('a view still reads its own rows after a later commit has reused the block cache', async () => {
  const [file, cache] = [await filled(), new BlockCache()];
  const earlier = new BlockView(file.view(), undefined, undefined, cache);
  const before = readCached(earlier);
  expect(cache.find(KEYS[0]!)).toBeDefined();
  await commit(open(file), (batch) => {
    for (const key of KEYS) batch.put('rev', key, Uint8Array.of(77));
  });
  const later = new BlockView(file.view(), undefined, undefined, new BlockCache(cache));
  expect(new Set(readCached(later))).toEqual(new Set(['77']));
  expect(readCached(earlier)).toEqual(before);
});
