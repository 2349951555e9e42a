/** The WAL waits for an absent backup on every member, and only while it is absent. */
import { readdirSync } from 'node:fs';
import { mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import { spaceNow } from '#adapters/platform/volume.ts';
import { sample } from '../../support/metrics.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';

vi.setConfig({ testTimeout: 240_000 });

const VALUE = new Uint8Array(1024 ** 2).fill(7);
const SEGMENT_VALUES = 62;

test('an outage with a restart and a new leader leaves no gap', async ({ skip }) => {
  const scratch = await BackupDestination.make();
  onTestFinished(() => scratch.remove());
  const { freeBytes = 0, totalBytes = 0 } = spaceNow(scratch.dir) ?? {};
  skip(freeBytes < totalBytes / 5 + 2e9, 'the temporary directory needs 20% of its volume free, plus 2 GB');
  const share = join(scratch.dir, 'share');
  await mkdir(share);
  const backup = await BackupDestination.make({ url: pathToFileURL(join(share, 'backup')).href });
  const flags = [`--backup-to=${backup.url}`, '--backup-interval=100ms', '--max-wals=1', '--unsafe-no-fsync'];
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], flags, { readyTimeoutMs: 60_000 });
  onTestFinished(async () => {
    await cluster.stop();
    await backup.remove();
  });
  const write = async (count: number): Promise<bigint> => {
    const { client } = await cluster.leader();
    let revision = 0n;
    for (let i = 0; i < count; i++)
      ({ revision } = (await vi.waitFor(() => client.put({ key: 'k', value: VALUE }), 30_000)).header);
    return revision;
  };
  const hasSegment = (seq: number): boolean[] =>
    cluster.members.map(({ server }) =>
      readdirSync(join(server.dataDir, 'member', 'wal')).some(
        (name) => parseInt(name, 16) === seq && name.endsWith('.wal'),
      ),
    );

  await backup.untilHolds(await write(1.5 * SEGMENT_VALUES));
  await expect.poll(() => hasSegment(0), { timeout: 30_000 }).toEqual([false, false, false]);

  await rename(share, `${share}.away`);
  const wanted = await write(1);
  const { hash } = await (await cluster.leader()).client.hashKv(wanted);
  await write(SEGMENT_VALUES);
  const [successor] = await cluster.followers();
  if (successor === undefined) throw new Error('no follower');
  successor.server.signal('SIGTERM');
  await successor.server.exited();
  await successor.server.restart();
  await cluster.moveLeader(successor);
  const last = await write(SEGMENT_VALUES);
  expect(hasSegment(1)).toEqual([true, true, true]);
  const backlogBytes = () => sample(successor.server.endpoint, 'quorate_backup_backlog_bytes');
  await expect.poll(backlogBytes, { timeout: 30_000 }).toBeGreaterThan(0);

  await rename(`${share}.away`, share);
  await backup.untilHolds(last);
  expect(new Set((await backup.lines()).map(({ generation }) => generation)).size).toBe(1);
  expect(await hashOfDirectory(await backup.restore(`--at-revision=${wanted}`, '--exact'))).toMatchObject({ hash });
  await expect.poll(() => hasSegment(1), { timeout: 90_000 }).toEqual([false, false, false]);
});
