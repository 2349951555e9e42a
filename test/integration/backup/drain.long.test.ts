/** A pod without a persistent volume receives SIGTERM. Its disk is lost, so the backup must contain every write. */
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
import { BackupDestination } from './backup-destination.ts';
import { startBucket } from './bucket.ts';

vi.setConfig({ testTimeout: 120_000 });

/** The latency of each S3 response: longer than a server with a persistent disk would wait. */
const SLOW_MS = 600;
/** Kubernetes kills a pod after this time. */
const GRACE_MS = 30_000;
/** The time that a server with nothing to wait for may take to exit on a busy machine. */
const END_MS_MAX = 15_000;

const ends: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function startPod(): Promise<{ proxy: S3Proxy; server: ServerProcess; client: RawClient; dataDir: string }> {
  const { proxy, destination } = await startBucket(ends);
  const dataDir = join(destination.dir, 'data');
  const server = await startQuorate({
    flags: [`--backup-to=${destination.url}`, `--restore-from=${destination.url}`],
    dataDir,
  });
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

test('SIGTERM drains every acknowledged write into the backup, even for a new store and a slow bucket', async () => {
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

test('after SIGTERM, the server exits within the grace period even if the bucket does not respond', async () => {
  const { proxy, server, client } = await startPod();
  proxy.handler = () => Promise.resolve(SILENCE);
  await client.put({ key: 'a', value: 'x' });
  const { code, tookMs } = await drain(server);
  expect(code).toBe(0);
  expect(tookMs).toBeLessThan(GRACE_MS);
  expect(server.logTail()).toContain('the server stops before its backup is finished');
});

test('after SIGTERM, the server does not wait for a hung backup folder that already holds every write', async () => {
  const destination = await BackupDestination.make();
  ends.push(() => destination.remove());
  const flags = [`--backup-to=${destination.url}`, `--restore-from=${destination.url}`, '--backup-interval=100ms'];
  const server = await startQuorate({ flags, dataDir: join(destination.dir, 'data') });
  ends.push(() => server.stop());
  expect(await drain(server)).toMatchObject({ code: 0 });
  const [found] = await listBackup({
    store: await openObjectStore(destination.url),
    signal: new AbortController().signal,
  });
  const last = found && lastRestorePoint(found);
  if (found === undefined || last === undefined) throw new Error('nothing was written');
  // The disk needs the entries that the planted objects name: a member refuses a backup that is ahead of it.
  await server.restart(['--backup-to=']);
  const client = new RawClient(server.endpoint);
  await client.put({ key: 'a', value: 'x' });
  client.close();
  await server.kill();
  // Two log objects of a past hour, which the writer will merge. Opening a FIFO without a writer blocks forever.
  for (const index of [last.index + 1, last.index + 2]) {
    const end = { ...last, index, term: last.term + 1, timeMs: last.timeMs - 7_200_000 };
    const name = objectText({ kind: 'log', generation: found.name, first: index, end });
    const path = join(fileURLToPath(destination.url), name);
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
