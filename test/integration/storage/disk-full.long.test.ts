import { spawnSync } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, onTestFinished, type TestContext } from 'vitest';
import { databasePath } from '../../support/file-damage.ts';
import { http } from '../../support/http.ts';
import { lacks, need } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient, RpcError } from '../../support/raw-client.ts';
import { tempDir } from '../../support/temp-dir.ts';

const VOLUME_BYTES = 24 * 1024 * 1024;
const VALUE = Buffer.alloc(64 * 1024, 0x61);
const PUTS_MAX = 1000;
const NO_SPACE = 'etcdserver: mvcc: database space exceeded';

let dir = '';
let mounted = false;

function mount(...args: string[]): { ok: boolean; output: string } {
  const { status, stderr } = spawnSync('mount', args, { encoding: 'utf8' });
  return { ok: status === 0, output: stderr?.trim() ?? 'no mount command' };
}

beforeEach((context: TestContext) => {
  dir = tempDir('disk-full-');
  const { ok, output } = mount('-t', 'tmpfs', '-o', `size=${VOLUME_BYTES}`, 'tmpfs', dir);
  mounted = ok;
  context.skip(lacks(need(`permission to mount (${output})`, () => ok)));
});

afterEach(() => {
  if (mounted) spawnSync('umount', ['-l', dir]);
});

/** Puts until one fails, and returns the acknowledged keys. */
async function putUntilFull(client: RawClient, prefix = 'k'): Promise<{ acked: string[]; error: unknown }> {
  const acked: string[] = [];
  for (let i = 0; i < PUTS_MAX; i++) {
    const key = `${prefix}${String(i).padStart(4, '0')}`;
    try {
      await client.put({ key, value: VALUE });
    } catch (error) {
      return { acked, error };
    }
    acked.push(key);
  }
  return { acked, error: undefined };
}

async function expectAll(client: RawClient, acked: readonly string[]): Promise<void> {
  const { kvs } = await client.range({ key: 'k', range_end: 'l' });
  const there = new Map(kvs.map((kv) => [Buffer.from(kv.key).toString(), kv.value.length]));
  for (const key of acked) expect(there.get(key)).toBe(VALUE.length);
}

async function disarm(client: RawClient): Promise<void> {
  const { alarms } = await client.alarm({});
  for (const { memberID } of alarms) await client.alarm({ action: 'DEACTIVATE', memberID, alarm: 'NOSPACE' });
}

/** Disarms the alarm and puts. Retries, because the server's last check of free space may be outdated. */
async function putAfterDisarm(client: RawClient, key: string): Promise<void> {
  const attempt = async (): Promise<string> => {
    await disarm(client);
    return client.put({ key, value: VALUE }).then(() => 'done', String);
  };
  await expect.poll(attempt, { timeout: 20_000 }).toBe('done');
}

/** Uses up the volume's free space. */
function fillVolume(path: string): void {
  const fd = openSync(path, 'w');
  try {
    for (let bytes = 1 << 20; bytes >= 1; bytes = bytes >> 1) {
      try {
        for (;;) if (writeSync(fd, Buffer.alloc(bytes)) < bytes) break;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
      }
    }
  } finally {
    closeSync(fd);
  }
}

it(
  'NOSPACE is raised before the volume is full; reads and deletes continue, and writes resume when space is freed',
  { timeout: 180_000 },
  async () => {
    const server = await startQuorate({ dataDir: join(dir, 'data'), readyTimeoutMs: 60_000 });
    const client = new RawClient(server.endpoint);
    const { acked, error } = await putUntilFull(client);
    expect(error).toBeInstanceOf(RpcError);
    expect((error as RpcError).message).toContain(NO_SPACE);
    expect(acked.length).toBeGreaterThan(10);
    await expect.poll(async () => (await client.alarm({})).alarms.length, { timeout: 20_000 }).toBe(1);
    expect(await http(`${server.clientUrl}/health`)).toMatchObject({
      status: 503,
      body: expect.stringContaining('NOSPACE'),
    });
    expect(server.logTail()).toContain('the volume of the data is nearly full');
    await expectAll(client, acked);
    const [first = '', ...rest] = acked;
    const { header } = await client.deleteRange({ key: first });
    await client.compact({ revision: header.revision, physical: true });
    await expect(client.put({ key: 'k', value: 'v' })).rejects.toThrow(NO_SPACE);

    expect(mount('-o', `remount,size=${VOLUME_BYTES * 10}`, dir).ok).toBe(true);
    await expect(client.put({ key: 'k', value: 'v' })).rejects.toThrow(NO_SPACE);
    await putAfterDisarm(client, 'k');
    client.close();
    await server.kill();
    await server.restart();
    const again = new RawClient(server.endpoint);
    await expectAll(again, [...rest, 'k']);
    again.close();
    await server.stop();
  },
);

it(
  'if another program fills the volume, the process survives, reads continue, and no acknowledged write is lost',
  { timeout: 180_000 },
  async () => {
    const server = await startQuorate({ dataDir: join(dir, 'data'), readyTimeoutMs: 60_000 });
    const client = new RawClient(server.endpoint);
    const acked = ['k0', 'k1'];
    for (const key of acked) await client.put({ key, value: VALUE });
    mkdirSync(join(dir, 'other'));
    const filler = join(dir, 'other', 'file');
    fillVolume(filler);
    // The server's last check of free space may predate the fill.
    await expect
      .poll(async () => client.put({ key: 'x', value: VALUE }, { timeoutMs: 2000 }).then(() => '', String), {
        timeout: 20_000,
      })
      .toContain(NO_SPACE);
    await expectAll(client, acked);
    expect(server.running).toBe(true);

    rmSync(filler);
    await expect.poll(async () => (await client.alarm({})).alarms.length, { timeout: 20_000 }).toBe(1);
    await putAfterDisarm(client, 'k2');
    client.close();
    await server.kill();
    await server.restart();
    const again = new RawClient(server.endpoint);
    await expectAll(again, [...acked, 'k2']);
    again.close();
    await server.stop();
  },
);

/** Mounts a 1 GB file system on a sparse file in the small volume. Returns the reason if it cannot. */
function mountThin(at: string): string | undefined {
  const image = join(dir, 'image');
  writeFileSync(image, '');
  truncateSync(image, 1024 ** 3);
  // No journal: a failed journal write makes the file system read-only until it is remounted.
  const made = spawnSync('mkfs.ext4', ['-q', '-O', '^has_journal', '-E', 'nodiscard', image], { encoding: 'utf8' });
  if (made.status !== 0) return `mkfs.ext4: ${made.stderr || made.error?.message}`;
  mkdirSync(at);
  const { ok, output } = mount('-o', 'loop', image, at);
  return ok ? undefined : output;
}

it(
  'if the thin pool under the database runs out, puts fail with NOSPACE, and resume without loss once it grows and is disarmed',
  { timeout: 180_000 },
  async (context) => {
    const thin = tempDir('thin-');
    const volume = join(thin, 'volume');
    const reason = mountThin(volume);
    try {
      context.skip(lacks(() => reason));
      // Keep the WAL elsewhere. A failed WAL write must end the process, because data may be lost after a failed sync.
      const flags = [`--wal-dir=${join(thin, 'wal')}`];
      const server = await startQuorate({ dataDir: join(volume, 'data'), flags, readyTimeoutMs: 60_000 });
      const client = new RawClient(server.endpoint);
      const { acked, error } = await putUntilFull(client);
      expect(String(error)).toContain(NO_SPACE);
      await expect.poll(() => server.logTail(), { timeout: 20_000 }).toContain('cannot write the database');
      await expectAll(client, acked);

      expect(mount('-o', `remount,size=${VOLUME_BYTES * 10}`, dir).ok).toBe(true);
      await putAfterDisarm(client, 'k9999');
      client.close();
      expect(server.running).toBe(true);
      await server.kill();
      await server.restart();
      const again = new RawClient(server.endpoint);
      await expectAll(again, [...acked, 'k9999']);
      again.close();
      await server.stop();
    } finally {
      if (reason === undefined) spawnSync('umount', ['-l', volume]);
    }
  },
);

const MANY_KEYS = 20_000;
const KEYS_PER_TXN = 100;

async function putManySmall(client: RawClient): Promise<void> {
  for (let at = 0; at < MANY_KEYS; at += KEYS_PER_TXN) {
    const success = Array.from({ length: KEYS_PER_TXN }, (_, i) => ({
      request_put: { key: `small/${String(at + i).padStart(40, '0')}`, value: 'v' },
    }));
    await client.txn({ success });
  }
}

/** Accepted but unflushed writes count threefold against free space, so some space reappears after each flush. */
async function putUntilFullForGood(client: RawClient): Promise<string[]> {
  const all: string[] = [];
  for (let round = 0; ; round++) {
    const { acked, error } = await putUntilFull(client, `k${String(round).padStart(3, '0')}/`);
    expect(String(error)).toContain(NO_SPACE);
    if (acked.length === 0) return all;
    all.push(...acked);
    await expect.poll(async () => (await client.alarm({})).alarms.length, { timeout: 20_000 }).toBe(1);
    await new Promise((resolve) => setTimeout(resolve, 1500));
    await disarm(client);
  }
}

it.each(['goes on', 'is killed and starts again'])(
  'on a full volume, deleting all keys at once succeeds and frees space, if the server %s',
  { timeout: 180_000 },
  async (what) => {
    // The keys stay in memory briefly, which counts against free space.
    expect(mount('-o', `remount,size=${VOLUME_BYTES * 3}`, dir).ok).toBe(true);
    // The alarm clears only when 10% of the quota is free, on the volume as well.
    const flags = ['--auto-disarm=true', `--quota-backend-bytes=${VOLUME_BYTES * 3}`];
    const server = await startQuorate({ dataDir: join(dir, 'data'), flags, readyTimeoutMs: 60_000 });
    let client = new RawClient(server.endpoint);
    await putManySmall(client);
    // Otherwise the deletion could use the database's free pages.
    await client.defragment({ timeoutMs: 60_000 });
    const acked = await putUntilFullForGood(client);
    expect(acked.length).toBeGreaterThan(10);
    await expect.poll(async () => (await client.alarm({})).alarms.length, { timeout: 20_000 }).toBe(1);

    const { header, deleted } = await client.deleteRange({ key: 'small/', range_end: 'small0' });
    expect(Number(deleted)).toBe(MANY_KEYS);
    if (what !== 'goes on') {
      client.close();
      await server.kill();
      await server.restart();
      client = new RawClient(server.endpoint);
    }
    await client.compact({ revision: header.revision, physical: true }, { timeoutMs: 60_000 });
    await expectAll(client, acked);
    const { header: last } = await client.deleteRange({ key: 'k', range_end: 'l' });
    await client.compact({ revision: last.revision, physical: true }, { timeoutMs: 60_000 });
    await client.defragment({ timeoutMs: 60_000 });
    await expect.poll(async () => (await client.alarm({})).alarms.length, { timeout: 20_000 }).toBe(0);
    await client.put({ key: 'k', value: VALUE });
    client.close();
    await server.stop();
  },
);

it('a defragmentation on a tight volume refuses no write, and fails if its copy does not fit', async () => {
  const MIB = 1024 ** 2;
  expect(mount('-o', `remount,size=${200 * MIB}`, dir).ok).toBe(true);
  const server = await startQuorate({ dataDir: join(dir, 'data') });
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  for (let i = 0; i < 40; i++) await client.put({ key: `large/${i}`, value: Buffer.alloc(MIB) });
  const { header } = await client.put({ key: 'small', value: 'x' });
  await client.compact({ revision: header.revision, physical: true });
  const leaveFree = (mib: number): void => {
    const { bavail, bsize } = statfsSync(dir);
    appendFileSync(join(dir, 'filler'), Buffer.alloc(Math.max(0, bavail * bsize - mib * MIB)));
  };
  // The copy then reaches into the reserve of 10 MiB.
  leaveFree(49);
  const defragmenting = client.defragment({ timeoutMs: 60_000 }).then(() => true);
  while (!(await Promise.race([defragmenting, sleep(5, false)]))) await client.put({ key: 'small', value: 'x' });
  expect((await client.alarm({})).alarms).toEqual([]);

  // The member frees the former file and old WAL segments in the background. The filler takes that space too.
  const besideDatabase = (): number => {
    leaveFree(25);
    return 200 * MIB - statSync(join(dir, 'filler')).size - statSync(databasePath(server.dataDir)).size;
  };
  await expect.poll(besideDatabase, { timeout: 30_000 }).toBeLessThan(40 * MIB);
  await expect(client.defragment()).rejects.toThrow('no space for the copy');
  await client.put({ key: 'small', value: 'x' });
});
