import { mkdir, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { HistoryModel, type Change } from '../../support/history-model.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { BackupPlace, hashOfDirectory } from './backup-place.ts';

vi.setConfig({ testTimeout: 120_000 });

let place: BackupPlace;
const ends: (() => Promise<void>)[] = [];

beforeEach(async () => {
  place = await BackupPlace.make();
});

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
  await place.remove();
});

async function serve(
  flags: readonly string[],
  dataDir?: string,
): Promise<{ server: ServerProcess; client: RawClient }> {
  const server = await startQuorate({ flags, ...(dataDir !== undefined && { dataDir }) });
  const client = new RawClient(server.endpoint);
  ends.push(async () => {
    client.close();
    await server.stop();
  });
  return { server, client };
}

/** Writes a little history: puts, deletions and a transaction, each of which the model follows. */
async function write(client: RawClient, model: HistoryModel, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const key = `k${i % 7}`;
    const value = Buffer.from(`${model.revision}:${'x'.repeat((i * 37) % 400)}`);
    const change: Change = i % 5 === 4 ? { delete: key } : { put: key, value };
    const answer = 'put' in change ? await client.put({ key, value }) : await client.deleteRange({ key });
    expect(Number(answer.header.revision)).toBe(model.apply([change]));
  }
}

const flagsFor = (url: string): string[] => [`--backup-to=${url}`, '--backup-interval=100ms'];

describe('a backup that the server writes', () => {
  test('brings back every revision', async () => {
    const { server, client } = await serve(flagsFor(place.url));
    const model = new HistoryModel();
    await write(client, model, 60);
    await place.untilHolds(model.revision);
    await server.kill();
    await server.restart();
    await write(client, model, 40);
    await place.untilHolds(model.revision);
    await server.kill();
    expect(await place.lines('--check')).toMatchObject([{ state: 'ok', toRevision: model.revision }]);
    for (const revision of [2, 31, 62, 77, model.revision]) {
      const dataDir = await place.restore(`--at-revision=${revision}`, '--exact');
      expect(await hashOfDirectory(dataDir)).toMatchObject({
        hash: model.hashKv(revision).hash,
        hashRevision: revision,
      });
    }
    const into = `--data-dir=${join(place.dir, 'beyond')}`;
    const { exitCode, error } = await runQuorate('restore', '--from', place.url, '--at-revision=9999', into);
    expect([exitCode, error]).toEqual([1, expect.stringContaining('does not hold revision 9999') as string]);
  });

  test('what is restored serves, and clients notice that it is not what they knew', async () => {
    const { server, client } = await serve(flagsFor(place.url));
    await client.put({ key: 'a', value: 'first' });
    await client.put({ key: 'a', value: 'second' });
    const { header } = await client.put({ key: 'b', value: 'third' });
    await place.untilHolds(header.revision);
    await server.kill();
    const restored = await serve(flagsFor(place.url), await place.restore());
    const found = await restored.client.range({ key: 'a', range_end: 'c' });
    expect(found.kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['second', 'third']);
    expect(Number(found.header.revision)).toBeGreaterThan(1_000_000_000);
    await expect(restored.client.range({ key: 'a', revision: header.revision })).rejects.toThrow('compacted');
    // It begins a generation of its own in the same place.
    const later = await restored.client.put({ key: 'c', value: 'fourth' });
    await place.untilHolds(later.header.revision);
    const lines = await place.lines('--check');
    expect(new Set(lines.map(({ generation }) => generation)).size).toBe(2);
    expect(lines.every(({ state }) => state === 'ok')).toBe(true);
    const old = await place.restore(`--at-revision=${header.revision}`, '--exact');
    expect((await hashOfDirectory(old)).hashRevision).toBe(Number(header.revision));
  });

  test('is only of use with its key where it has one', async () => {
    const keyFile = join(place.dir, 'key');
    await writeFile(keyFile, `${'0123456789abcdef'.repeat(4)}\n`);
    const { client } = await serve([...flagsFor(place.url), `--backup-key-file=${keyFile}`]);
    const { header } = await client.put({ key: 'a', value: 'a secret' });
    await place.untilHolds(header.revision);
    const without = await runQuorate('restore', '--from', place.url, '--data-dir', join(place.dir, 'x'));
    expect([without.exitCode, without.error]).toEqual([1, expect.stringContaining('is encrypted') as string]);
    const dataDir = await place.restore('--exact', '--key-file', keyFile);
    const database = await readFile(join(dataDir, 'member', 'snap', 'db'));
    expect(database.includes('a secret')).toBe(true);
  });

  test('a member that lost its data begins with it, and does so again', async () => {
    const flags = [...flagsFor(place.url), `--restore-from=${place.url}`];
    const dataDir = join(place.dir, 'data');
    const { server, client } = await serve(flags, dataDir);
    for (let i = 0; i < 3; i++) {
      const { header } = await client.put({ key: `k${i}`, value: `v${i}` });
      await place.untilHolds(header.revision);
      await server.kill();
      await rm(dataDir, { recursive: true });
      await server.restart();
      const { kvs } = await client.range({ key: 'k', range_end: 'l' });
      expect(kvs.map((kv) => Buffer.from(kv.value).toString())).toEqual(['v0', 'v1', 'v2'].slice(0, i + 1));
      // Nothing else takes room for good.
      expect(await readdir(dataDir)).toEqual(['member']);
    }
  });

  test('a member with a volume for its log begins with it, too', async () => {
    const { server, client } = await serve(flagsFor(place.url));
    const { header } = await client.put({ key: 'a', value: 'b' });
    await place.untilHolds(header.revision);
    await server.kill();
    const walDir = join(place.dir, 'wal');
    await mkdir(join(walDir, 'lost+found'), { recursive: true });
    const restored = await serve([`--restore-from=${place.url}`, `--wal-dir=${walDir}`], join(place.dir, 'data'));
    const { kvs } = await restored.client.range({ key: 'a' });
    expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['b']);
    expect(await readdir(walDir)).toContainEqual(expect.stringMatching(/\.wal$/));
  });

  test('a member that may not be alone does not begin with it', async () => {
    const { server, client } = await serve(flagsFor(place.url));
    const { header } = await client.put({ key: 'a', value: 'b' });
    await place.untilHolds(header.revision);
    await server.kill();
    const lonely = startQuorate({
      flags: [`--restore-from=${place.url}`, '--initial-cluster-state=existing'],
      readyTimeoutMs: 10_000,
    });
    await expect(lonely).rejects.toThrow('not restoring from the backup');
  });

  test('a member does not begin without the backup that it cannot read', async () => {
    const flags = [`--restore-from=file:///nowhere/at/all`];
    await expect(startQuorate({ flags })).rejects.toThrow('there is no folder /nowhere/at');
  });
});
