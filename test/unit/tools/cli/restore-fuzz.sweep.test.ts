/** For a damaged file, `snapshot restore`, `status` and `hashkv` print a one-line error and leave nothing behind. */
import { createHash } from 'node:crypto';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { encodeKeyValue } from '#core/mvcc/key-value.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { formatGuardBytes } from '#member/migrate/format-guard.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { PAGE_BYTES } from '#adapters/storage/bbolt/format.ts';
import { MemoryFileSystem } from '../../../support/memory-file-system.ts';
import { runQuorate, type CommandResult } from '../../../support/run-subcommand.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { sampleSize } from '../../../support/test-length.ts';

const dir = tempDir('restore-fuzz-', afterAll);
let file: string;
let target: string;

beforeAll(() => {
  file = join(dir, 'backup.db');
  target = join(dir, 'restored');
});

function databaseBytes(): Uint8Array {
  const files = new MemoryFileSystem();
  const writer = new DatabaseWriter(files.open('/db', 'create'));
  writer.beginBucket('key');
  for (let main = 2; main < 400; main++) {
    const kv = encodeKeyValue(utf8Encode(`k${main % 50}`), main, main, 1, new Uint8Array(40).fill(main), 0n);
    writer.add(encodeRevision(main, 0), kv);
  }
  writer.endBucket();
  writer.beginBucket('meta');
  writer.add(utf8Encode('consistent_index'), new Uint8Array(8));
  writer.endBucket();
  writer.finish();
  return files.bytesOf('/db');
}

const DATABASE = databaseBytes();

function withChecksum(database: Uint8Array): Uint8Array {
  return Buffer.concat([database, createHash('sha256').update(database).digest()]);
}

/** Writes the file and restores it. Returns the error, or undefined on success. */
async function restoreError(bytes: Uint8Array, ...flags: string[]): Promise<string | undefined> {
  writeFileSync(file, bytes);
  const { exitCode, error } = await runQuorate('snapshot', 'restore', file, '--data-dir', target, ...flags);
  const names = readdirSync(dir).sort();
  rmSync(target, { recursive: true, force: true });
  if (exitCode === 0) return undefined;
  expect(error).toMatch(/^Error: [^\n]+$/);
  expect(names).toEqual(['backup.db']);
  return error;
}

function statusOf(bytes: Uint8Array): Promise<CommandResult> {
  writeFileSync(file, bytes);
  return runQuorate('snapshot', 'status', file);
}

describe('a snapshot file', () => {
  test('passes status only with its whole checksum, or with a warning if it has none', async () => {
    const intact = withChecksum(DATABASE);
    expect(await statusOf(intact)).toMatchObject({ exitCode: 0, error: '' });
    expect(await statusOf(DATABASE)).toMatchObject({ exitCode: 0, error: expect.stringContaining('no checksum') });
    for (const bytes of [intact.subarray(0, -1), Buffer.concat([intact, utf8Encode('Snapshot saved\n')])])
      expect((await statusOf(bytes)).error).toMatch(/^Error: .*cut short, or other bytes were appended/);
  });

  test.for([
    ['empty', new Uint8Array(0)],
    ['compressed with gzip', gzipSync(DATABASE)],
    ['compressed with zstd', zstdCompressSync(DATABASE)],
    ['text, which begins with "<Error>AccessDenied', utf8Encode('<Error>AccessDenied</Error>\n')],
    ['an object of a continuous backup', utf8Encode('QRBACKUP\x01\x00')],
    ['the database of a quorate data directory', formatGuardBytes()],
  ] as const)('that is %s is named so by status and restore', async ([kind, bytes]) => {
    expect((await statusOf(bytes)).error).toContain(`the file is ${kind}`);
    expect(await restoreError(bytes)).toContain(`the file is ${kind}`);
  });

  test('that is a directory is named so', async () => {
    expect((await runQuorate('snapshot', 'status', tmpdir())).error).toMatch(/is a directory: .*--data-dir/);
  });

  test('that is intact is restored', async () => {
    expect(await restoreError(withChecksum(DATABASE))).toBeUndefined();
    expect(await restoreError(DATABASE, '--skip-hash-check')).toBeUndefined();
  });

  test('with a checksum is rejected after any bit flip or truncation', { timeout: 120_000 }, async () => {
    const intact = withChecksum(DATABASE);
    for (let seed = 0; seed < sampleSize(60); seed++) {
      const random = new SeededRandom(seed);
      const bytes = Uint8Array.from(intact);
      // Every page is hit, and so is the checksum.
      const at = Math.min(
        (seed % Math.ceil(intact.length / PAGE_BYTES)) * PAGE_BYTES + random.below(PAGE_BYTES),
        intact.length - 1,
      );
      bytes[at] = (bytes[at] ?? 0) ^ (1 << random.below(8));
      expect(await restoreError(bytes), `seed ${seed}`).toMatch(/expected sha256|invalid database/);
      expect((await statusOf(bytes)).error, `seed ${seed}`).toMatch(/^Error: .*(expected sha256|invalid database)/);
      expect(await restoreError(intact.subarray(0, random.below(intact.length))), `seed ${seed}`).toMatch(/^Error: /);
    }
  });

  test(
    'with random damage and no checksum makes restore, status and hashkv succeed or print a one-line error',
    { timeout: 120_000 },
    async () => {
      const refused = new Set<string>();
      for (let seed = 0; seed < sampleSize(60); seed++) {
        const random = new SeededRandom(seed);
        const bytes = Uint8Array.from(DATABASE);
        for (let changes = 0; changes <= random.below(4); changes++) {
          const page = 2 + random.below(bytes.length / PAGE_BYTES - 2);
          // Mostly where lengths and page numbers are.
          bytes[page * PAGE_BYTES + random.below(random.below(3) === 0 ? PAGE_BYTES : 200)] = random.below(256);
        }
        const error = await restoreError(bytes, '--skip-hash-check');
        if (error !== undefined) refused.add(error);
        for (const command of [['snapshot', 'status', file], ...(seed % 6 === 0 ? [['hashkv', file]] : [])]) {
          const { exitCode, error: text, out } = await runQuorate(...command);
          expect(exitCode === 0 ? out : text, `seed ${seed}`).toMatch(exitCode === 0 ? /^[^\n]+$/ : /^Error: [^\n]+$/);
        }
      }
      expect(refused.size).toBeGreaterThan(sampleSize(5));
      for (const text of refused) expect(text).toMatch(/invalid database/);
    },
  );

  test('that is not a bbolt database is rejected', async () => {
    for (const bytes of [new Uint8Array(0), new Uint8Array(32), utf8Encode('text'), new Uint8Array(PAGE_BYTES * 4)]) {
      expect(await restoreError(bytes, '--skip-hash-check')).toContain('invalid database: no valid meta page');
    }
  });
});
