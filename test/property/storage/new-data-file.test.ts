/** Data files whose pages we lay out, against what went in; then LMDB goes on with them. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { compareBytes, fromBinaryString } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { WriteBatch, type Backend, type Batch, type Table } from '../../../src/mvcc/backend.ts';
import { openLmdbBackend } from '../../../src/storage/lmdb/backend.ts';
import { NewDataFile } from '../../../src/storage/lmdb/loader/new-data-file.ts';
import { auditPages } from '../../../src/storage/lmdb/page-audit.ts';
import { commitBatch, scan, withView, type Rows } from '../../conformance/backend/support.ts';
import { toHex } from '../../support/hex.ts';

const TABLES = ['rev', 'cur', 'hist', 'leaseKeys'] as const;

let dir: string;
let path: string;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-new-file-'));
  path = join(dir, 'data.mdb');
});

afterEach(() => rmSync(dir, { recursive: true }));

function bytesFrom(random: SeededRandom, count: number): Uint8Array {
  return Uint8Array.from({ length: count }, () => random.below(256));
}

/** So many keys in order; those of one kind make branches of three children, and few rows a tall tree. */
function keysOf(random: SeededRandom, count: number, keyBytesMax: number): Uint8Array[] {
  const keys = new Map<string, Uint8Array>();
  while (keys.size < count) {
    const key = bytesFrom(random, 1 + random.below(keyBytesMax));
    keys.set(toHex(key), key);
  }
  return [...keys.values()].sort(compareBytes);
}

class Model {
  readonly tables = new Map<Table, Map<string, string>>(TABLES.map((table) => [table, new Map()]));

  batch(operations: readonly (readonly [Table, Uint8Array, Uint8Array | undefined])[], inOrder?: Set<Table>): Batch {
    const batch = new WriteBatch();
    for (const [table, key, value] of operations) {
      const rows = this.tables.get(table) as Map<string, string>;
      if (value === undefined) {
        batch.delete(table, key);
        rows.delete(toHex(key));
      } else {
        batch.put(table, key, value);
        rows.set(toHex(key), toHex(value));
      }
    }
    return Object.assign(batch, { inOrder });
  }

  rows(table: Table): Rows {
    return [...(this.tables.get(table) as Map<string, string>)].sort(([a], [b]) => (a < b ? -1 : 1));
  }
}

function commitTo(file: NewDataFile, batch: Batch): Promise<void> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | undefined): void => (error === undefined ? resolve() : reject(error));
    file.commit(batch, done, () => {});
  });
}

function expectRows(backend: Backend, model: Model): void {
  withView(backend, (view) => {
    for (const table of TABLES) expect(scan(view, table)).toEqual(model.rows(table));
  });
}

function expectSoundPages(): void {
  const { faults, leaked } = auditPages(path);
  expect({ faults, leaked }).toEqual({ faults: [], leaked: 0 });
}

/** Some in the page, some with pages of their own, and those just at the limits. */
function valueOf(random: SeededRandom): Uint8Array {
  const bytes = [0, 1, 100, 1000, 1990, 2000 + random.below(60), 4048, 4073, 9000][random.below(9)] as number;
  return bytesFrom(random, bytes);
}

test.each([
  [1, 0, 20],
  [2, 1, 20],
  [3, 2, 20],
  [4, 400, 8],
  [5, 2000, 60],
  [6, 300, 1023],
  [7, 1500, 1023],
  [8, 300, 1400],
])('seed %i: %i rows with keys of up to %i bytes', async (seed, count, keyBytesMax) => {
  const random = new SeededRandom(seed);
  const model = new Model();
  const file = new NewDataFile(path);
  const inOrder = new Set<Table>(['rev', 'cur', 'hist']);
  const left = [...inOrder].map((table) => ({ table, keys: keysOf(random, count, keyBytesMax) }));
  // Rows of the tables come mixed, as those of the indexes do.
  while (left.some(({ keys }) => keys.length > 0)) {
    const rows = Array.from({ length: 50 }, () => {
      const { table, keys } = left[random.below(left.length)] as (typeof left)[0];
      const key = keys.shift();
      return key === undefined ? [] : [[table, key, valueOf(random)] as const];
    });
    await commitTo(file, model.batch(rows.flat(), inOrder));
  }
  if (seed % 2 === 0) {
    // Not in order: from here on it is LMDB's.
    const rows = Array.from({ length: 20 }, () => ['leaseKeys', bytesFrom(random, 10), new Uint8Array(1)] as const);
    await commitTo(file, model.batch(rows, inOrder));
    expectRows(file.backend(), model);
  }
  file.close();
  expectSoundPages();
  const backend = openLmdbBackend({ path, noSync: true });
  try {
    expectRows(backend, model);
    for (let round = 0; round < 10; round++) {
      const changes = Array.from({ length: random.below(count + 1) }, () => {
        const table = TABLES[random.below(TABLES.length)] as Table;
        const known = [...(model.tables.get(table) as Map<string, string>).keys()];
        const old = known[random.below(known.length)];
        const key = old === undefined || random.below(4) === 0 ? bytesFrom(random, 8) : Buffer.from(old, 'hex');
        return [table, key, random.below(3) === 0 ? valueOf(random) : undefined] as const;
      });
      if (changes.length > 0) await commitBatch(backend, model.batch(changes));
    }
    expectRows(backend, model);
  } finally {
    backend.close();
  }
  expectSoundPages();
});

test('rows that do not come in the order that was promised are refused', async () => {
  const file = new NewDataFile(path);
  const rows = ['b', 'a'].map((key) => ['cur', fromBinaryString(key), new Uint8Array(1)] as const);
  await expect(commitTo(file, new Model().batch(rows, new Set(['cur'])))).rejects.toThrow('rows out of order');
  file.close();
});
