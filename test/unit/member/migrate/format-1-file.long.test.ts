/** The reader of format 1, on the recorded directory of release 0.2.0 with one damaged page at a time. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Format1Rows } from '#member/migrate/format-1-file.ts';
import { DatabaseError } from '#adapters/storage/bbolt/database-error.ts';
import { LOWER_AT } from '#adapters/storage/lmdb/page-format.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const PAGE_BYTES = 4096;
const META_PAGES = 2;
const ARCHIVE = join(import.meta.dirname, '../../../releases/0.2.0-plain.tar.gz');

function revisionsIn(path: string, bytes: Buffer): number | 'refused' {
  writeFileSync(path, bytes);
  let rows: Format1Rows | undefined;
  try {
    rows = new Format1Rows(path, ['rev']);
    let count = 0;
    while (rows.next()) count++;
    return count;
  } catch (error) {
    if (error instanceof DatabaseError || String(error).includes('damaged or foreign database file')) return 'refused';
    throw error;
  } finally {
    rows?.close();
  }
}

test.each<[string, (page: Buffer) => unknown]>([
  ['is zeroed', (page) => page.fill(0)],
  ['has lost its last node', (page) => page.writeUInt16LE(Math.max(0, page.readUInt16LE(LOWER_AT) - 2), LOWER_AT)],
])('no revision is silently lost if a page %s', (_, damage) => {
  const dir = tempDir('format-1-file-');
  const path = join(dir, 'quorate.mdb');
  const intact = execFileSync('tar', ['-xzOf', ARCHIVE, 'plain/member/snap/quorate.mdb']);
  const outcomes = new Set<number | 'refused'>();
  for (let at = META_PAGES * PAGE_BYTES; at < intact.length; at += PAGE_BYTES) {
    const bytes = Buffer.from(intact);
    damage(bytes.subarray(at, at + PAGE_BYTES));
    outcomes.add(revisionsIn(path, bytes));
  }
  expect(outcomes).toEqual(new Set([revisionsIn(path, intact), 'refused']));
});
