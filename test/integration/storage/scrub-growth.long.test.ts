import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { threadVerifier } from '#adapters/workers/verify-thread.ts';
import { lmdbOf, openSmallDatabase } from '../../support/databases.ts';
import { Target } from '../../support/target.ts';
import { tempDir } from '../../support/temp-dir.ts';

const MB = 1_000_000;
const KEYS = 40;

test('writes during a slow scrub reuse the pages of the file', { timeout: 300_000 }, async () => {
  const target = await Target.start('quorate', { flags: ['--scrub-rate=1', '--auto-defrag=false'] });
  onTestFinished(() => target.stop());
  const { client, server } = target;
  let puts = 0;
  const write = async (megabytes: number): Promise<number> => {
    for (const end = puts + megabytes; puts < end; puts++) {
      const { header } = await client.put({ key: `key${puts % KEYS}`, value: Buffer.alloc(MB, puts) });
      if (puts % 8 === 7) await client.compact({ revision: header.revision, physical: true });
    }
    return Number((await client.status()).dbSize);
  };
  const before = await write(2 * KEYS);
  server.signal('SIGUSR2');
  // The allowance is 32 MiB. The rest is for the commit that exceeds it, and for the last attempt.
  expect((await write(240)) - before).toBeLessThan(120 * MB);
  expect(server.logTail(1000)).toContain('restarting a scrub at a higher rate');
});

test('a scrub releases its commit before it reads the WAL, and reads the WAL at the configured rate', async () => {
  const target = await Target.start('quorate');
  onTestFinished(() => target.stop());
  await target.client.put({ key: 'key', value: Buffer.alloc(MB) });
  const dir = tempDir('quorate-scrub-');
  const database = openSmallDatabase(join(dir, 'db'));
  onTestFinished(() => {
    database.close();
  });
  const views = (): number => lmdbOf(database).openViews();
  const before = views();
  const wal = { dir: join(target.server.dataDir, 'member/wal'), segmentBytes: undefined };
  const pass = threadVerifier.begin(database, { bytesPerSecond: 1, speedUp: Infinity, wal })!;
  expect(views()).toBe(before + 1);
  await expect.poll(views).toBe(before);
  // An unlimited read of this WAL takes a few milliseconds.
  await sleep(500);
  pass.cancel();
  await expect(pass.result).rejects.toThrow('cancelled');
});
