/** How much of its volume a restore needs: docs/production.md says how large that has to be. */
import { lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { BackupPlace } from './backup-place.ts';

const KEYS = 6000;
const AT_A_TIME = 500;
const VALUE = Buffer.alloc(2000, 'x');
/** Times the database, with what a log takes. */
const PEAK_MAX = 2.5;
const LOOK_MS = 2;
/** What stat(2) counts blocks in. */
const BLOCK_BYTES = 512;

let place: BackupPlace;

beforeEach(async () => {
  place = await BackupPlace.make();
});

afterEach(() => place.remove());

/** What is really taken below a directory, each file once whatever names it has. */
function takenBytes(dir: string): number {
  const files = new Map<number, number>();
  const look = (path: string): void => {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory() === true) for (const name of readdirSync(path)) look(join(path, name));
    else if (found !== undefined) files.set(found.ino, found.blocks * BLOCK_BYTES);
  };
  look(dir);
  return [...files.values()].reduce((sum, bytes) => sum + bytes, 0);
}

test('a restore needs room for the database twice', { timeout: 120_000 }, async () => {
  const server = await startQuorate();
  const client = new RawClient(server.endpoint);
  try {
    for (let at = 0; at < KEYS; at += AT_A_TIME) {
      await Promise.all(Array.from({ length: AT_A_TIME }, (_, i) => client.put({ key: `k${at + i}`, value: VALUE })));
    }
    await server.kill();
    await server.restart([`--backup-to=${place.url}`, '--backup-interval=100ms']);
    // The first snapshot holds all of that, and some entries of the log follow it.
    await place.untilHolds(KEYS + 1);
    const { header } = await client.put({ key: 'later', value: 'x' });
    await place.untilHolds(header.revision);
  } finally {
    client.close();
    await server.stop();
  }
  const dataDir = join(place.dir, 'restored1');
  let peak = 0;
  const timer = setInterval(() => (peak = Math.max(peak, takenBytes(dataDir))), LOOK_MS);
  expect(await place.restore()).toBe(dataDir);
  clearInterval(timer);
  const { size } = lstatSync(join(dataDir, 'member', 'snap', 'db'));
  expect(peak / size).toBeLessThan(PEAK_MAX);
});
