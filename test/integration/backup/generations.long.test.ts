/** A restored copy of a cluster writes to the same backup destination as the original, which keeps running. */
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';

const ends: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function serve(
  destination: BackupDestination,
  dataDir: string,
): Promise<{ server: ServerProcess; client: RawClient }> {
  const server = await startQuorate({ flags: [`--backup-to=${destination.url}`, '--backup-interval=100ms'], dataDir });
  const client = new RawClient(server.endpoint);
  ends.push(async () => {
    client.close();
    await server.stop();
  });
  return { server, client };
}

test(
  'if two generations share a destination, restore refuses to choose until one is dismissed',
  { timeout: 120_000 },
  async () => {
    const destination = await BackupDestination.make();
    ends.push(() => destination.remove());
    const { client } = await serve(destination, join(destination.dir, 'original'));
    const before = await client.put({ key: 'a', value: 'before' });
    await destination.untilHolds(before.header.revision);
    const copy = await serve(destination, await destination.restore());
    const tried = await copy.client.put({ key: 'a', value: 'tried' });
    await destination.untilHolds(tried.header.revision);
    await copy.server.stop();

    const { header } = await client.put({ key: 'a', value: 'after' });
    const [original, other] = [...new Set((await destination.lines()).map(({ generation }) => generation))];
    await expect
      .poll(async () => (await destination.lines()).find(({ generation }) => generation === original)?.toRevision)
      .toBe(Number(header.revision));
    const dataDir = join(destination.dir, 'newest');
    await expect(destination.restore()).rejects.toThrow(`quorate backups ${destination.url} --dismiss GENERATION`);
    await quorateOutput('backups', destination.url, '--dismiss', other ?? '');
    expect((await destination.lines()).map(({ history }) => history)).toEqual(['current', 'dismissed']);
    await expect(quorateOutput('backups', destination.url, '--dismiss', original ?? '')).rejects.toThrow('only open');
    const output = await quorateOutput('restore', '--from', destination.url, '--data-dir', dataDir, '--exact');
    const withoutTimes = output.replaceAll(/ of \S+Z/g, '');
    expect(withoutTimes.split('\n')).toEqual([
      `Revision ${header.revision} (${original}) restored to ${dataDir}`,
      `Another generation has revision ${tried.header.revision}: --generation=${other}`,
    ]);
    expect((await hashOfDirectory(dataDir)).hashRevision).toBe(Number(header.revision));
  },
);
