/**
 * Records backups of this release in test/releases/backups, for later releases to restore (earlier-backups.long.test.ts):
 *
 *   node test/integration/backup/keep.ts 0.2.0
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { digestOf } from '../../support/everything-digest.ts';
import { startQuorate, withBundle } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { readEverything, writeRichData } from '../../support/rich-data.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';
import { KEPT_BACKUPS, keyFlags, type KeptBackup } from './kept-backups.ts';

const MORE_WRITES = 30;

async function keep(release: string, isEncrypted: boolean): Promise<KeptBackup> {
  const destination = await BackupDestination.make({ keyFlags: keyFlags(isEncrypted) });
  const keyFile = keyFlags(isEncrypted).map((flag) => flag.replace('--key-file', '--backup-key-file'));
  const server = await startQuorate({
    flags: [`--backup-to=${destination.url}`, '--backup-interval=100ms', ...keyFile],
  });
  const client = new RawClient(server.endpoint);
  try {
    for (let i = 0; i < MORE_WRITES; i++) await client.put({ key: `early/${i % 5}`, value: `${i}` });
    await destination.untilHolds((await client.range({ key: 'a' })).header.revision);
    await server.kill();
    await server.restart();
    await writeRichData(client);
    const everything = digestOf(await readEverything(client));
    const { header } = await client.range({ key: 'a' });
    const last = Number(header.revision);
    await destination.untilHolds(last);
    const hashes: Record<string, number> = {};
    for (const revision of [MORE_WRITES / 2, MORE_WRITES + 40, last]) {
      hashes[revision] = (
        await hashOfDirectory(await destination.restore(`--at-revision=${revision}`, '--exact'))
      ).hash;
    }
    const archive = join(KEPT_BACKUPS, `${release}-${isEncrypted ? 'encrypted' : 'plain'}.tar.gz`);
    const { status, stderr } = spawnSync('tar', ['-C', destination.dir, '-czf', archive, 'backup']);
    if (status !== 0) throw new Error(String(stderr));
    return { hashes, everything };
  } finally {
    client.close();
    await server.stop();
    await destination.remove();
  }
}

await withBundle(async () => {
  const [release] = process.argv.slice(2);
  if (release === undefined) throw new Error('say which release this is');
  mkdirSync(KEPT_BACKUPS, { recursive: true });
  const kept = { plain: await keep(release, false), encrypted: await keep(release, true) };
  writeFileSync(join(KEPT_BACKUPS, `${release}.json`), `${JSON.stringify(kept, undefined, 2)}\n`);
});
