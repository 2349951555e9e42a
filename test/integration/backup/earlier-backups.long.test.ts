/** Backups that earlier releases wrote are restored completely. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { digestOf } from '../../support/everything-digest.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { readEverything } from '../../support/rich-data.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';
import { KEPT_BACKUPS, keyFlags, type KeptBackup } from './kept-backups.ts';

vi.setConfig({ testTimeout: 120_000 });

const releases = readdirSync(KEPT_BACKUPS)
  .filter((file) => file.endsWith('.json'))
  .map((file) => file.slice(0, -'.json'.length));

let destination: BackupDestination;

withBundleForFile();
beforeEach(async (context) => {
  destination = await BackupDestination.make({ keyFlags: keyFlags(context.task.name.includes('encrypted')) });
});
afterEach(() => destination.remove());

test('backups of at least one earlier release are recorded', () => expect(releases).toContain('0.2.0'));

describe.each(releases)('backups written by release %s', (release) => {
  const kept = JSON.parse(readFileSync(join(KEPT_BACKUPS, `${release}.json`), 'utf8')) as Record<string, KeptBackup>;

  test.each(Object.entries(kept))(
    'the %s backup is restored with all its data',
    async (name, { hashes, everything }) => {
      const archive = join(KEPT_BACKUPS, `${release}-${name}.tar.gz`);
      const { status, stderr } = spawnSync('tar', ['-C', destination.dir, '-xzf', archive]);
      expect([status, String(stderr)]).toEqual([0, '']);
      expect((await destination.lines('--check')).map(({ state }) => state)).toEqual(['ok']);
      for (const [revision, hash] of Object.entries(hashes)) {
        const dataDir = await destination.restore(`--at-revision=${revision}`, '--exact');
        expect(await hashOfDirectory(dataDir), `revision ${revision}`).toMatchObject({ hash });
      }
      const server = await startQuorate({ dataDir: await destination.restore('--exact') });
      const client = new RawClient(server.endpoint);
      try {
        expect(digestOf(await readEverything(client))).toEqual(everything);
      } finally {
        client.close();
        await server.stop();
      }
    },
  );
});
