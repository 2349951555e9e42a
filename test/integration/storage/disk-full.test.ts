import { spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, type TestContext } from 'vitest';
import { http } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient, RpcError } from '../../support/raw-client.ts';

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
  dir = mkdtempSync(join(tmpdir(), 'disk-full-'));
  const { ok, output } = mount('-t', 'tmpfs', '-o', `size=${VOLUME_BYTES}`, 'tmpfs', dir);
  mounted = ok;
  if (ok) return;
  console.info(`skipped: a small volume cannot be mounted here: ${output}`);
  context.skip(`a small volume cannot be mounted here: ${output}`);
});

afterEach(() => {
  if (mounted) spawnSync('umount', ['-l', dir]);
  rmSync(dir, { recursive: true, force: true });
});

/** Puts until one fails; the keys that were acknowledged. */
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

/** Disarms, and puts: again where the server's look at the volume is from before there was room. */
async function putAfterDisarm(client: RawClient, key: string): Promise<void> {
  const attempt = async (): Promise<string> => {
    await disarm(client);
    return client.put({ key, value: VALUE }).then(() => 'done', String);
  };
  await expect.poll(attempt, { timeout: 20_000 }).toBe('done');
}

/** Takes all that is left of the volume. */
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
  'NOSPACE comes before the volume is full; reads and deletes go on, and writes when there is room again',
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
  'a volume that others have filled: the process lives, reads go on, and what was acknowledged is there later',
  { timeout: 180_000 },
  async () => {
    const server = await startQuorate({ dataDir: join(dir, 'data'), readyTimeoutMs: 60_000 });
    const client = new RawClient(server.endpoint);
    const acked = ['k0', 'k1'];
    for (const key of acked) await client.put({ key, value: VALUE });
    mkdirSync(join(dir, 'other'));
    const filler = join(dir, 'other', 'file');
    fillVolume(filler);
    // The look at the volume may be from just before.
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

/** A file system that believes to have a gigabyte, in a file that gets its blocks from the small volume. Or why there is none. */
function mountThin(at: string): string | undefined {
  const image = join(dir, 'image');
  writeFileSync(image, '');
  truncateSync(image, 1024 ** 3);
  // Without a journal: one that cannot be written makes the file system read-only, which only a new mount mends.
  const made = spawnSync('mkfs.ext4', ['-q', '-O', '^has_journal', '-E', 'nodiscard', image], { encoding: 'utf8' });
  if (made.status !== 0) return `mkfs.ext4: ${made.stderr || made.error?.message}`;
  mkdirSync(at);
  const { ok, output } = mount('-o', 'loop', image, at);
  return ok ? undefined : output;
}

it(
  'a thin-provisioned volume whose pool runs out: the process waits, and goes on when there are blocks again',
  { timeout: 180_000 },
  async (context) => {
    const thin = mkdtempSync(join(tmpdir(), 'thin-'));
    const volume = join(thin, 'volume');
    const reason = mountThin(volume);
    try {
      if (reason !== undefined) {
        console.info(`skipped: a thin-provisioned volume cannot be had here: ${reason}`);
        context.skip(reason);
      }
      // A log that cannot be written ends the process, as it must: what a sync was told to have failed may be lost.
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
      rmSync(thin, { recursive: true, force: true });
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

/** What was accepted and is not in the database yet counts three times, so room is found again when it is there. */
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
  'where writes are refused, all keys can be deleted at once, and that makes room: the server %s',
  { timeout: 180_000 },
  async (what) => {
    // The keys wait in memory for a moment, which counts.
    expect(mount('-o', `remount,size=${VOLUME_BYTES * 3}`, dir).ok).toBe(true);
    // A tenth of the quota must be free for the alarm to go, on the volume as well.
    const flags = ['--auto-disarm=true', `--quota-backend-bytes=${VOLUME_BYTES * 3}`];
    const server = await startQuorate({ dataDir: join(dir, 'data'), flags, readyTimeoutMs: 60_000 });
    let client = new RawClient(server.endpoint);
    await putManySmall(client);
    // Else the deletion could use the free pages of the database.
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
