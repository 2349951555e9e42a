import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { isDamage } from '#core/base/damage.ts';
import { WriteBatch } from '#core/mvcc/backend.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { commit } from '#adapters/storage/bbolt/fill-database.ts';
import { appliedIndexOf } from '#member/offline/verify-directory.ts';
import { openSmallDatabase } from '../../../support/databases.ts';
import { tempDir } from '../../../support/temp-dir.ts';

function failureOf(path: string): unknown {
  try {
    return appliedIndexOf(path);
  } catch (error) {
    return isDamage(error) ? 'damage' : 'other';
  }
}

test('appliedIndexOf reports a truncated database as damage after any number of commits, but not a missing one', async () => {
  const dir = tempDir('applied-index-');
  const [intact, truncated] = [join(dir, 'intact.mdb'), join(dir, 'truncated.mdb')];
  const database = openSmallDatabase(intact, 20_000);
  const buffer = new WriteBuffer(database);
  onTestFinished(() => {
    buffer.close();
    database.close();
  });
  for (let commits = 1; commits <= 12; commits++) {
    buffer.put('lease', Uint8Array.of(1), Uint8Array.of(commits));
    await commit(database, buffer.beginFlush() ?? new WriteBatch());
    buffer.endFlush();
    writeFileSync(truncated, readFileSync(intact).subarray(0, 10_000));
    expect(failureOf(truncated), `after ${commits} commits`).toBe('damage');
  }
  expect(failureOf(join(dir, 'missing.mdb'))).toBe('other');
});
