import { hash } from 'node:crypto';
import { closeSync, mkdtempSync, openSync, readFileSync, readdirSync, rmSync, statSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ALL_TABLES } from '#core/mvcc/backend.ts';
import { openLmdbBackend, type LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { copyCompact, type CopyCompact } from '#adapters/storage/lmdb/compact-copy.ts';
import { auditPages } from '#adapters/storage/lmdb/page-audit.ts';
import { copyCheck } from '#server/integrity/copy-check.ts';
import { bytes, commit, defragment, longKey, withView } from '../../../../conformance/backend/support.ts';

const MIB = 1024 ** 2;
const SIZES = [0, 100, 4072, 4073, 9000];

/** A file with a deep tree, values out of order, gaps, long keys, and a value that spans several batches. */
async function fragmented(copy: CopyCompact): Promise<{ backend: LmdbBackend; path: string }> {
  const path = join(mkdtempSync(join(tmpdir(), 'quorate-copy-')), 'data.mdb');
  const backend = openLmdbBackend({ path, noSync: true, copy });
  onTestFinished(() => {
    backend.close();
    rmSync(dirname(path), { recursive: true });
  });
  const keyOf = (i: number): Uint8Array => bytes(hash('sha1', String(i)).repeat(10));
  await commit(backend, (batch) => {
    for (let i = 0; i < 900; i++) batch.put('rev', keyOf(i), Buffer.alloc(SIZES[i % SIZES.length]!, `${i},`));
    for (const table of ALL_TABLES.slice(1)) batch.put(table, longKey(3000, 1), bytes(table));
    batch.put('journal', bytes('huge'), Buffer.alloc(2.5 * MIB, 'huge,'));
  });
  await commit(backend, (batch) => {
    for (let i = 0; i < 900; i += 3) batch.delete('rev', keyOf(i));
  });
  return { backend, path };
}

function rowsOf(backend: LmdbBackend): string[] {
  return withView(backend, (view) =>
    ALL_TABLES.flatMap((table) => {
      const [cursor, rows] = [view.cursor(table), [] as string[]];
      for (let isRow = cursor.seek(bytes(0)); isRow; isRow = cursor.next()) {
        rows.push(`${table} ${hash('sha1', cursor.key)} ${hash('sha1', cursor.value)}`);
      }
      return rows;
    }),
  );
}

async function expectRefusal(backend: LmdbBackend, path: string, message: string): Promise<void> {
  const { ino } = statSync(path);
  await expect(defragment(backend)).rejects.toThrow(message);
  expect([statSync(path).ino, ...readdirSync(dirname(path)).sort()]).toEqual([ino, 'data.mdb', 'data.mdb-lock']);
}

test('the copy has every row and no free page, after a commit in either meta page', async () => {
  const parities = new Set<number>();
  const { backend, path } = await fragmented(async (task, signal) => {
    let batches = 0;
    await copyCompact(task, signal, () => {
      batches++;
      return undefined;
    });
    parities.add(task.txn % 2);
    expect(batches).toBeLessThanOrEqual(Math.ceil(task.usedBytes / MIB));
    expect(auditPages(task.path)).toMatchObject({ faults: [], free: 0, leaked: 0 });
  });
  for (let round = 0; round < 2; round++) {
    const rows = rowsOf(backend);
    await defragment(backend);
    expect(rowsOf(backend)).toEqual(rows);
    await commit(backend, (batch) => batch.put('journal', bytes('huge'), bytes(round)));
    expect(auditPages(path)).toMatchObject({ faults: [], leaked: 0 });
  }
  expect(parities.size).toBe(2);
});

test.each([0, 2])('the copy stops once its rest does not fit, after %i batches', async (fitting) => {
  let batches = 0;
  const { backend, path } = await fragmented((task, signal) =>
    copyCompact(task, signal, () => ({ totalBytes: 100 * MIB, freeBytes: (batches++ < fitting ? 50 : 4) * MIB })),
  );
  await expectRefusal(backend, path, 'no space for the copy');
  expect(batches).toBe(fitting + 1);
});

test('an abort ends the copy at its next batch', async () => {
  let batches = 0;
  const { backend, path } = await fragmented((task, signal) =>
    copyCompact(task, signal, (): undefined => {
      if (++batches === 2) backend.abortDefragment();
    }),
  );
  await expectRefusal(backend, path, 'exceeded the write buffer');
  expect(batches).toBe(2);
});

test('an abort ends the verification of the copy', async () => {
  const { backend } = await fragmented(copyCompact);
  const check = copyCheck({
    verifyFile: (_, signal) =>
      new Promise((resolve) => {
        signal?.addEventListener('abort', () => resolve(undefined));
        backend.abortDefragment();
      }),
  });
  const error = await new Promise<Error | undefined>((resolve) => backend.defragment(resolve, check));
  expect(error?.message).toContain('exceeded the write buffer');
});

test('a misplaced page fails the copy, instead of getting a valid number', async () => {
  const { backend, path } = await fragmented(copyCompact);
  const page = Math.floor(readFileSync(path).indexOf('huge,huge,') / backend.pageBytes);
  const fd = openSync(path, 'r+');
  writeSync(fd, bytes(1, 0, 0), 0, 3, page * backend.pageBytes);
  closeSync(fd);
  await expectRefusal(backend, path, `page ${page} is damaged`);
});
