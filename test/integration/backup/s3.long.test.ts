/** A backup in an S3 bucket: across an outage, and as the only surviving copy. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { WallClock } from '../../faults/machine/wall-clock.ts';
import { sample } from '../../support/metrics.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { expectSoon } from '../doctor/support.ts';
import { startBucket } from './bucket.ts';

const ends: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

test('a backup to S3 reports its lag during a bucket outage, catches up, and restores every write after the disk is lost', async () => {
  const { proxy, destination } = await startBucket(ends);
  const dataDir = join(destination.dir, 'data');
  const flags = [`--backup-to=${destination.url}`, '--backup-interval=100ms', `--restore-from=${destination.url}`];
  const server = await startQuorate({ flags, dataDir });
  ends.push(() => server.stop());
  const client = new RawClient(server.endpoint);
  ends.push(() => Promise.resolve(client.close()));

  const first = await client.put({ key: 'a', value: 'before' });
  await destination.untilHolds(first.header.revision);

  const silence = Promise.withResolvers<void>();
  proxy.handler = async () => {
    await silence.promise;
    return { status: 503, body: '' };
  };
  for (let i = 0; i < 20; i++) await client.put({ key: `k${i}`, value: 'meanwhile' });
  const behindSeconds = (): Promise<number> => sample(server.endpoint, 'quorate_backup_behind_seconds');
  await expect.poll(behindSeconds, { timeout: 20_000 }).toBeGreaterThan(0.5);
  silence.resolve();
  await expect
    .poll(() => sample(server.endpoint, 'quorate_backup_failures_total'), { timeout: 60_000 })
    .toBeGreaterThan(0);
  expect(server.logTail()).toContain('cannot write the backup; will try again');

  proxy.handler = undefined;
  const last = await client.put({ key: 'b', value: 'after' });
  await destination.untilHolds(last.header.revision);
  expect((await destination.lines('--check')).map(({ state }) => state)).toEqual(['ok']);

  await server.kill();
  await rm(dataDir, { recursive: true });
  await server.restart();
  const { kvs } = await client.range({ key: 'a', range_end: 'z' });
  expect(kvs).toHaveLength(22);
  expect(Buffer.from(kvs[1]?.value ?? '').toString()).toBe('after');
});

test('doctor reports a bucket that damages objects, and one that omits them from its listing', async () => {
  const { proxy, destination } = await startBucket(ends);
  // The writer checks the listing after each snapshot, and reads the snapshot back before it removes an older one.
  const flags = ['--backup-interval=100ms', '--backup-snapshot-interval=1m', '--backup-keep-snapshots=1'];
  const clock = new WallClock(join(destination.dir, 'clock'));
  const server = await startQuorate({ flags: [`--backup-to=${destination.url}`, ...flags], env: clock.env });
  ends.push(() => server.stop());
  const client = new RawClient(server.endpoint);
  ends.push(() => Promise.resolve(client.close()));
  await destination.untilHolds(1);

  proxy.handler = async ({ method, url, forward }) => {
    const response = await forward();
    if (method !== 'GET' || !url.includes('/snapshot-')) return response;
    const body = Buffer.from(response.body);
    return { ...response, body: body.fill(0, body.length >> 1) };
  };
  await client.put({ key: 'a', value: '' });
  clock.set(120_000);
  await expectSoon(server, 'backup', /^warning .*damaged objects/);

  proxy.handler = async ({ url, forward }) => {
    const response = await forward();
    // The writer also lists versions, if the server supports that.
    if (!/list-type|versions/.test(url)) return response;
    return { ...response, body: response.body.toString().replaceAll(/<(Contents|Version)>.*?<\/\1>/gs, '') };
  };
  await client.put({ key: 'b', value: '' });
  clock.set(240_000);
  await expectSoon(server, 'backup', /^failure .*listing omits objects/);
});

test('an invalid S3 URL is refused at startup', async () => {
  const flags = ['--backup-to=s3://minio:9000/backups'];
  await expect(startQuorate({ flags })).rejects.toThrow('a bucket URL is written as s3://bucket/prefix');
  const { exitCode, error } = await runQuorate('backups', 's3://bucket/x?endpoint=minio');
  expect([exitCode, error]).toEqual([1, expect.stringContaining('does not begin with http://') as string]);
});
