/** A server whose wall clock is briefly a year ahead. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { sample } from '../../support/metrics.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { BackupDestination } from './backup-destination.ts';

const YEAR_MS = 365 * 24 * 3600 * 1000;
/** Adds the number in the file beside it to Date.now(). */
const PRELOAD = `
  const now = Date.now;
  Date.now = () => now() + Number(require('node:fs').readFileSync(__dirname + '/offset', 'utf8'));
`;

const ends: (() => Promise<void>)[] = [];

withBundleForFile();
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

test('--at-time restores times before and after a clock jump, and refuses times during it', async () => {
  const destination = await BackupDestination.make();
  ends.push(() => destination.remove());
  const setOffset = (offsetMs: number): void => {
    writeFileSync(join(destination.dir, 'offset.new'), String(offsetMs));
    renameSync(join(destination.dir, 'offset.new'), join(destination.dir, 'offset'));
  };
  setOffset(0);
  writeFileSync(join(destination.dir, 'clock.cjs'), PRELOAD);
  const server = await startQuorate({
    // Otherwise the jump would trigger a snapshot, and the restore would not have to read across it.
    flags: [`--backup-to=${destination.url}`, '--backup-interval=100ms', '--backup-snapshot-interval=20000h'],
    env: { NODE_OPTIONS: `--require ${JSON.stringify(join(destination.dir, 'clock.cjs'))}` },
  });
  const client = new RawClient(server.endpoint);
  ends.push(async () => {
    client.close();
    await server.stop();
  });
  /** Resolves to a revision, and a true time at which it was the newest in the backup. */
  const put = async (): Promise<{ revision: number; timeMs: number }> => {
    const { header } = await client.put({ key: 'a', value: 'b' });
    await destination.untilHolds(header.revision);
    const timeMs = Date.now();
    await expect.poll(() => Date.now()).toBeGreaterThan(timeMs);
    return { revision: Number(header.revision), timeMs };
  };

  const before = await put();
  await put();
  setOffset(YEAR_MS);
  await put();
  const during = await put();
  setOffset(0);
  await put();
  const after = await put();
  await put();
  expect(await sample(server.endpoint, 'quorate_backup_clock_jumps_total')).toBe(2);

  const restoreAt = (timeMs: number): ReturnType<typeof runQuorate> => {
    const flags = [
      `--data-dir=${join(destination.dir, String(timeMs))}`,
      `--at-time=${new Date(timeMs).toISOString()}`,
    ];
    return runQuorate('restore', `--from=${destination.url}`, ...flags);
  };
  for (const { revision, timeMs } of [before, after]) {
    const { out, error } = await restoreAt(timeMs);
    const [, reached, label = ''] = /^Revision (\d+) of (\S+)/.exec(out) ?? [];
    expect(Number(reached), error).toBe(revision);
    expect(Date.parse(label)).toBeLessThanOrEqual(timeMs);
    expect(Date.parse(label)).toBeGreaterThan(timeMs - 60_000);
    expect(error).toContain("the writer's clock jumped");
  }
  const refused = await restoreAt(during.timeMs);
  expect(refused.exitCode).not.toBe(0);
  expect(refused.error).toContain('is ambiguous');
});
