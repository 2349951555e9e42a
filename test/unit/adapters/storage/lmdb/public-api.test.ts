/** quorate's data files are ordinary LMDB files: the public API of the lmdb package reads them. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { TABLES, WriteBatch, type Table } from '#core/mvcc/backend.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { commitBatch } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

/** Per table: each key in hexadecimal with the SHA-256 of its value, in key order. */
type Contents = Record<string, [string, string][]>;

/** Enough for a tree with two levels of branch pages, for one with a single leaf, and for empty ones. */
const ROW_COUNTS: Partial<Record<Table, number>> = { rev: 300, cur: 3000, meta: 1 };

let dir = '';
beforeEach(() => void (dir = tempDir('quorate-public-api-')));

/** Rows in key order. Some values are empty, and some need overflow pages. */
function sampleRows(): { batch: WriteBatch; expected: Contents } {
  const random = new SeededRandom(1);
  const batch = new WriteBatch();
  const expected: Contents = {};
  for (const table of TABLES) {
    expected[table] = Array.from({ length: ROW_COUNTS[table] ?? 0 }, (_, i) => {
      const key = Buffer.from(`/registry/${String(i).padStart(6, '0')}/${'k'.repeat(random.below(400))}`);
      const size = i % 100 === 7 ? 0 : random.below(i % 50 === 0 ? 30_000 : 300);
      const value = Buffer.alloc(size, `${table} ${i} `);
      batch.put(table, key, value);
      return [key.toString('hex'), createHash('sha256').update(value).digest('hex')];
    });
  }
  return { batch, expected };
}

async function readWithLmdb(path: string): Promise<Contents> {
  const args = [join(import.meta.dirname, 'public-api-child.ts'), path, ...TABLES];
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 16 * 1024 ** 2 });
  return JSON.parse(stdout) as Contents;
}

test('the lmdb package reads a file that quorate wrote', async () => {
  const path = join(dir, 'data.mdb');
  const { batch, expected } = sampleRows();
  const backend = openLmdbBackend({ path, noSync: true });
  await commitBatch(backend, batch);
  backend.close();
  expect(await readWithLmdb(path)).toEqual(expected);
});

test('the lmdb package has the same version as the native binaries that the server loads', () => {
  const manifest = readFileSync(join(import.meta.dirname, '../../../../../package.json'), 'utf8');
  const { devDependencies, optionalDependencies } = JSON.parse(manifest) as Record<string, Record<string, string>>;
  const binaries = Object.entries(optionalDependencies ?? {}).filter(([name]) => name.startsWith('@lmdb/'));
  expect([...new Set(binaries.map(([, version]) => version))]).toEqual([devDependencies?.['lmdb']]);
});
