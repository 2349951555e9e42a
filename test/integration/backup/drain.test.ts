/** A pod without a volume that is told to end: its disk goes with it, and the backup has to have everything. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test, vi } from 'vitest';
import { lastRestorePoint } from '#adapters/backup/catalog.ts';
import { objectText } from '#adapters/backup/names.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { type S3Proxy, SILENCE } from '../../support/s3-proxy.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { BackupPlace } from './backup-place.ts';
import { startBucket } from './bucket.ts';

vi.setConfig({ testTimeout: 120_000 });

/** For each answer of the bucket: longer than a server waits whose disk stays. */
const SLOW_MS = 600;
/** After which Kubernetes kills a pod. */
const GRACE_MS = 30_000;
/** What a busy machine adds to the time of a server that has nothing to wait for. */
const END_MS_MAX = 8000;

const ends: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function startPod(): Promise<{ proxy: S3Proxy; server: ServerProcess; client: RawClient; dataDir: string }> {
  const { proxy, place } = await startBucket(ends);
  const dataDir = join(place.dir, 'data');
  const server = await startQuorate({ flags: [`--backup-to=${place.url}`, `--restore-from=${place.url}`], dataDir });
  ends.push(() => server.stop());
  const client = new RawClient(server.endpoint);
  ends.push(() => Promise.resolve(client.close()));
  return { proxy, server, client, dataDir };
}

async function drain(server: ServerProcess): Promise<{ code: number | null; tookMs: number }> {
  const startMs = performance.now();
  server.signal('SIGTERM');
  const code = await server.exited();
  return { code, tookMs: performance.now() - startMs };
}

test('what was acknowledged is there again, however young the store and slow the bucket', async () => {
  const { proxy, server, client, dataDir } = await startPod();
  const keys: string[] = [];
  for (const key of ['first', 'second']) {
    proxy.handler = async ({ forward }) => {
      await sleep(SLOW_MS);
      return forward();
    };
    await client.put({ key, value: 'x' });
    keys.push(key);
    expect(await drain(server)).toMatchObject({ code: 0 });
    proxy.handler = undefined;
    await rm(dataDir, { recursive: true });
    await server.restart();
    const { kvs } = await client.range({ key: 'a', range_end: 'z' });
    expect(kvs.map((kv) => Buffer.from(kv.key).toString())).toEqual([...keys].sort());
  }
});

test('a bucket that does not answer does not keep it until it is killed', async () => {
  const { proxy, server, client } = await startPod();
  proxy.handler = () => Promise.resolve(SILENCE);
  await client.put({ key: 'a', value: 'x' });
  const { code, tookMs } = await drain(server);
  expect(code).toBe(0);
  expect(tookMs).toBeLessThan(GRACE_MS - 5000);
  expect(server.logTail()).toContain('the server stops before its backup is finished');
});

test('a folder that hangs when all is in the backup is not waited for', async () => {
  const place = await BackupPlace.make();
  ends.push(() => place.remove());
  const flags = [`--backup-to=${place.url}`, `--restore-from=${place.url}`, '--backup-interval=100ms'];
  const server = await startQuorate({ flags, dataDir: join(place.dir, 'data') });
  ends.push(() => server.stop());
  expect(await drain(server)).toMatchObject({ code: 0 });
  const [found] = await listBackup({ store: await openObjectStore(place.url), signal: new AbortController().signal });
  const last = found && lastRestorePoint(found);
  if (found === undefined || last === undefined) throw new Error('nothing was written');
  // The disk needs the entries that the planted objects name: a member refuses a backup that is ahead of it.
  await server.restart(['--backup-to=']);
  const client = new RawClient(server.endpoint);
  await client.put({ key: 'a', value: 'x' });
  client.close();
  await server.kill();
  // Two of an hour that is over, which are to become one. To open a pipe that nobody writes into takes for ever.
  for (const index of [last.index + 1, last.index + 2]) {
    const end = { ...last, index, term: last.term + 1, timeMs: last.timeMs - 7_200_000 };
    const name = objectText({ kind: 'log', generation: found.name, first: index, end });
    const path = join(fileURLToPath(place.url), name);
    mkdirSync(dirname(path), { recursive: true });
    execFileSync('mkfifo', [path]);
  }
  await server.restart();
  await expect.poll(() => server.logTail(), { timeout: 30_000 }).toContain('going on with the backup');
  await sleep(500);
  const { code, tookMs } = await drain(server);
  expect(code).toBe(0);
  expect(tookMs).toBeLessThan(END_MS_MAX);
});
