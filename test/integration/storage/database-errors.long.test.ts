/** Failed and hung operations on the database file, at which LMDB by itself would crash or block the exit. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { databasePath, flipBit, lmdbPages, type Page } from '../../support/file-damage.ts';
import { sample } from '../../support/metrics.ts';
import { lacks } from '../../support/needs.ts';
import { RawClient } from '../../support/raw-client.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { until, WAIT_MS } from '../../support/until.ts';

withBundleForFile();

/** Large enough to start a flush at once. */
const value = Buffer.alloc(600_000, 'x');
let disks: FaultyDisks;

beforeEach((context) => {
  context.skip(lacks(faultyDisksUnavailable));
  disks ??= new FaultyDisks();
});
afterAll(() => disks?.remove());

async function start(name: string): Promise<{ server: ServerProcess; client: RawClient }> {
  const server = await ServerProcess.start(disks.command, { dataDir: disks.dataDir(name) });
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  return { server, client };
}

async function expectValue(client: RawClient): Promise<void> {
  await until(
    'the value',
    async () => (await client.range({ key: 'k' })).kvs[0]?.value.length === value.length,
    20_000,
  );
}

test.each(['quota', 'broken'] as const)(
  'a failed database write (%s) is logged and retried until the disk recovers, without an LMDB error or a lost value',
  async (fault) => {
    const { server, client } = await start(fault);
    const logs = (text: string) => expect.poll(() => server.logTail(), { timeout: 20_000 }).toContain(text);
    const end = disks.inject(fault, fault);
    await client.put({ key: 'k', value });
    await logs('cannot write the database');
    end();
    await logs('the disk takes the database again');
    expect(server.logTail()).not.toContain('Attempting to write page');
    await expectValue(client);
  },
);

test('a failed write of a meta page ends the process with a message, and loses nothing', async () => {
  const { server, client } = await start('meta');
  await client.put({ key: 'k', value });
  const end = disks.inject('meta', 'meta');
  await client.put({ key: 'other', value }).catch(() => undefined);
  expect(await server.exited()).toBe(2);
  expect(server.logTail()).toContain('failed to write the database');
  end();
  await server.restart();
  await expectValue(client);
});

test.each([
  ['commit', 'during a commit'],
  ['database', 'while it is idle'],
] as const)('SIGTERM ends a member whose disk hangs (%s) %s', async (fault, when) => {
  const { server, client } = await start(fault);
  const { header } = await client.put({ key: 'k', value });
  await client.compact({ revision: header.revision, physical: true });
  const end = disks.inject(fault, fault);
  onTestFinished(end);
  if (when === 'during a commit') await client.put({ key: 'k', value });
  await sleep(200);
  server.signal('SIGTERM');
  expect(await Promise.race([server.exited(), sleep(WAIT_MS, 'still running', { ref: false })])).toBe(0);
  end();
  await server.restart();
  await expectValue(client);
});

test.each([
  ['flags', 53, 5, 'meta-page'],
  ['free-root', 88, 6, 'revisions'],
  ['last-page', 148, 7, 'revisions'],
])('a flipped bit in the newest meta page (%s) is repaired at the first start', async (name, at, bit, source) => {
  const { server, client } = await start(name);
  await client.put({ key: 'k', value });
  server.signal('SIGTERM');
  await server.exited();
  const path = databasePath(server.dataDir);
  const newest = lmdbPages(path).find(({ kind }) => kind === 'meta') as Page;
  flipBit(path, newest.offset + at, bit);
  await server.restart();
  await expectValue(client);
  expect(await sample(server.endpoint, 'quorate_repairs_total', { source })).toBe(1);
});
