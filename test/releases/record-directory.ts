/**
 * Records a small data directory for test/integration/releases/earlier-releases.long.test.ts:
 *
 *   node test/releases/record-directory.ts <name>
 *
 * If the name is a released version, that release writes the directory. Otherwise the present code does.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { digestOf } from '../support/everything-digest.ts';
import { startQuorate, withBundle } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import { releasedOrPresent } from '../support/released-quorate.ts';
import { loginAsRoot, readEverything, writeRichData } from '../support/rich-data.ts';
import type { Command } from '../support/server-process.ts';
import { until } from '../support/until.ts';
import { pack } from './archive.ts';

/** The rich data is in the database, and the last write only in the WAL. Returns the digest of all data. */
async function writeDirectory(dataDir: string, command: Command): Promise<object> {
  const server = await startQuorate({ dataDir }, command);
  const client = new RawClient(server.endpoint);
  try {
    await writeRichData(client, { alarm: false });
    await server.replaceWith(command);
    await until('a login', () => loginAsRoot(client).then(() => true));
    await client.put({ key: 'k3', value: 'after the restart' });
    return digestOf(await readEverything(client));
  } finally {
    client.close();
    await server.stop();
  }
}

await withBundle(async () => {
  const [name] = process.argv.slice(2);
  if (name === undefined) throw new Error('pass the name of the fixture, such as 0.7.0 or format-2');
  const command = await releasedOrPresent(name);
  const dir = mkdtempSync(join(tmpdir(), 'record-directory-'));
  try {
    const plain = await writeDirectory(join(dir, 'plain'), command);
    pack(join(import.meta.dirname, `${name}-plain.tar.gz`), dir, 'plain');
    writeFileSync(join(import.meta.dirname, `${name}.json`), `${JSON.stringify({ plain }, undefined, 2)}\n`);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
});
