/** A defragmentation replaces the database only with a copy that passes its verification. */
import { readFileSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { copyCheck } from '#server/integrity/copy-check.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { verifyFileInThread } from '#adapters/workers/verify-thread.ts';
import { commit } from '../../../conformance/backend/support.ts';
import { flipBit } from '../../../support/file-damage.ts';
import { tempDir } from '../../../support/temp-dir.ts';

test.each([false, true])(
  'defragmentation replaces the database only with a verified copy (copy damaged: %s)',
  async (isDamaged) => {
    const dir = tempDir('copy-check-');
    const path = join(dir, 'data.mdb');
    const database = openDatabase({ path });
    onTestFinished(() => {
      database.close();
    });
    await commit(database, (batch) => batch.put('meta', Buffer.from('key'), Buffer.from('precious')));
    const { ino } = statSync(path);
    const check = copyCheck({
      verifyFile: (copy) => {
        if (isDamaged) flipBit(copy, readFileSync(copy).lastIndexOf('precious'));
        return verifyFileInThread(copy);
      },
    });
    const error = await new Promise<Error | undefined>((resolve) => database.defragment(resolve, check));
    expect(error?.message ?? 'done').toContain(isDamaged ? 'the copy failed its verification' : 'done');
    expect(statSync(path).ino === ino).toBe(isDamaged);
    expect(readdirSync(dir).sort()).toEqual(['data.mdb', 'data.mdb-lock']);
  },
);
