/** Checks the disk space that a restore needs, which docs/production.md states. */
import { lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { BackupDestination } from './backup-destination.ts';

const KEYS = 6000;
const AT_A_TIME = 500;
const VALUE = Buffer.alloc(2000, 'x');
/** As a multiple of the database's size, including the WAL. */
const PEAK_MAX = 2.5;
const POLL_MS = 2;
/** The unit of st_blocks in stat(2). */
const BLOCK_BYTES = 512;

let destination: BackupDestination;

beforeEach(async () => {
  destination = await BackupDestination.make();
});

afterEach(() => destination.remove());

/** The allocated bytes below a directory. Hard links count once. */
function takenBytes(dir: string): number {
  const files = new Map<number, number>();
  const poll = (path: string): void => {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory() === true) for (const name of readdirSync(path)) poll(join(path, name));
    else if (found !== undefined) files.set(found.ino, found.blocks * BLOCK_BYTES);
  };
  poll(dir);
  return [...files.values()].reduce((sum, bytes) => sum + bytes, 0);
}

test(
  "a restore's peak disk use stays below 2.5 times the size of the restored database",
  { timeout: 120_000 },
  async () => {
    const server = await startQuorate();
    const client = new RawClient(server.endpoint);
    try {
      for (let at = 0; at < KEYS; at += AT_A_TIME) {
        await Promise.all(Array.from({ length: AT_A_TIME }, (_, i) => client.put({ key: `k${at + i}`, value: VALUE })));
      }
      await server.kill();
      await server.restart([`--backup-to=${destination.url}`, '--backup-interval=100ms']);
      // The first snapshot holds all of these keys, and some log entries follow it.
      await destination.untilHolds(KEYS + 1);
      const { header } = await client.put({ key: 'later', value: 'x' });
      await destination.untilHolds(header.revision);
    } finally {
      client.close();
      await server.stop();
    }
    const dataDir = join(destination.dir, 'restored1');
    let peak = 0;
    const timer = setInterval(() => (peak = Math.max(peak, takenBytes(dataDir))), POLL_MS);
    expect(await destination.restore()).toBe(dataDir);
    clearInterval(timer);
    const { size } = lstatSync(join(dataDir, 'member', 'snap', 'db'));
    expect(peak / size).toBeLessThan(PEAK_MAX);
  },
);
