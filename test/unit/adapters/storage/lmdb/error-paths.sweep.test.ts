/** Damage and failures that LMDB would obey, crash on, or report under another name. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { isDamage } from '#core/base/damage.ts';
import { NoSpaceError } from '#core/mvcc/backend.ts';
import { openLmdbBackend, type LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { commitFailure } from '#adapters/storage/lmdb/failures.ts';
import { checkDataFile } from '#adapters/storage/lmdb/file-header.ts';
import { restoreMetaPage } from '#adapters/storage/lmdb/meta-pages.ts';
import { LmdbError } from '#adapters/storage/lmdb/native/native.ts';
import { auditPages } from '#adapters/storage/lmdb/page-audit.ts';
import { commit, withView } from '../../../../conformance/backend/support.ts';
import { PAGE_BYTES, flipBit, lmdbPages, overwrite, zeroBlock } from '../../../../support/file-damage.ts';
import { tempDir } from '../../../../support/temp-dir.ts';
import { SWEEP_STRIDE } from '../../../../support/test-length.ts';

const META_BYTES = 168;
const LAST_PAGE_AT = 144;
const dir = tempDir('quorate-error-paths-', afterAll);
let path = join(dir, 'intact.mdb');
let intact: Buffer;

const open = (): LmdbBackend => openLmdbBackend({ path, noSync: true, mapSizeBytes: 2 ** 26 });

function fill(backend: LmdbBackend, prefix: string): Promise<void> {
  return commit(backend, (batch) => {
    for (let row = 0; row < 20; row++) batch.put('rev', Buffer.from(`${prefix}${row}`), new Uint8Array(500));
  });
}

beforeAll(async () => {
  const backend = open();
  for (const prefix of ['a', 'a', 'b', 'a']) await fill(backend, prefix);
  backend.close();
  intact = readFileSync(path);
});
beforeEach(() => {
  path = join(mkdtempSync(join(dir, 'case-')), 'data.mdb');
  writeFileSync(path, intact);
});

function isRefused(): boolean {
  try {
    checkDataFile(path, 'write');
    return false;
  } catch (error) {
    if (!isDamage(error)) throw error;
    return true;
  }
}

test.each([0, 1])(
  'a flip of any bit in meta page %i is either harmless or detected',
  { timeout: 300_000 },
  async (page) => {
    for (let bit = 0; bit < 8 * META_BYTES; bit += SWEEP_STRIDE) {
      const where = `byte ${bit >> 3}, bit ${bit & 7}`;
      rmSync(path);
      writeFileSync(path, intact);
      flipBit(path, page * PAGE_BYTES + (bit >> 3), bit & 7);
      if (isRefused() && !restoreMetaPage(path)) {
        expect(auditPages(path).faults, where).not.toEqual([]);
        continue;
      }
      const backend = open();
      await fill(backend, 'c');
      withView(backend, (view) => expect(view.get('rev', Buffer.from('b7')), where).toHaveLength(500));
      backend.close();
      expect(auditPages(path), where).toMatchObject({ faults: [], leaked: 0 });
    }
  },
);

test('a commit that hits a damaged page throws DamagedDataError', () => {
  for (const { table, kind, offset } of lmdbPages(path))
    if (table === 'rev' && kind === 'leaf') zeroBlock(path, offset);
  // LMDB reports the page on its process's standard error.
  const script = `
    import { DamagedDataError } from '#core/base/damage.ts';
    import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
    import { commit } from '../../../../conformance/backend/support.ts';
    const backend = openLmdbBackend({ path: process.argv[1], noSync: true, mapSizeBytes: 2 ** 26 });
    await commit(backend, (batch) => {
      for (let row = 0; row < 20; row++) batch.put('rev', Buffer.from('a' + row), new Uint8Array(500));
    }).catch((error) => console.log(error instanceof DamagedDataError, error.message));
    backend.close();`;
  const options = { cwd: import.meta.dirname, encoding: 'utf8', stdio: 'pipe' } as const;
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', script, path], options)).toMatch(
    /^true .*MDB_BAD_TXN/,
  );
});

test('a lock file that cannot be opened is a system error, and the unchanged database opens once the obstacle is removed', () => {
  mkdirSync(`${path}-lock`);
  expect(open).toThrow(expect.objectContaining({ code: 'EISDIR', syscall: 'open', path: `${path}-lock` }));
  rmSync(`${path}-lock`, { recursive: true });
  open().close();
  expect(readFileSync(path).equals(intact)).toBe(true);
});

test('closing truncates only the preallocated space, even if damaged meta pages claim a smaller file', async () => {
  const backend = open();
  await fill(backend, 'c');
  const sizeBytes = backend.sizeBytes();
  expect(statSync(path).size).toBeGreaterThan(sizeBytes);
  for (const page of [0, 1]) overwrite(path, page * PAGE_BYTES + LAST_PAGE_AT, Uint8Array.of(3));
  backend.close();
  expect(statSync(path).size).toBe(sizeBytes);
});

test("a failed page write counts as a full disk whatever its message's length, and never as damage", () => {
  const failure = (code: string, sizes: string): Error => {
    const text = `Attempting to write page at position 104857600, size 151552, blocks 3, buffer sizes ${sizes}`;
    return commitFailure(path, new LmdbError(code, `${code}: ${text}`));
  };
  expect(failure('ENOSPC', '4096 4096 4096')).toBeInstanceOf(NoSpaceError);
  expect(failure('ENOSPC', '151552 151552 151552')).toBeInstanceOf(NoSpaceError);
  expect(isDamage(failure('MDB_BAD_TXN', '4096 4096 4096'))).toBe(false);
});
