import { mkdir, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { HistoryModel, type Change } from '../../support/history-model.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { BackupDestination, hashOfDirectory } from './backup-destination.ts';

vi.setConfig({ testTimeout: 120_000 });

let destination: BackupDestination;
const ends: (() => Promise<void>)[] = [];

beforeEach(async () => {
  destination = await BackupDestination.make();
});

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
  await destination.remove();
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

/** Writes puts, deletes and a transaction to the server and to the model. */
async function write(client: RawClient, model: HistoryModel, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const key = `k${i % 7}`;
    const value = Buffer.from(`${model.revision}:${'x'.repeat((i * 37) % 400)}`);
    const change: Change = i % 5 === 4 ? { delete: key } : { put: key, value };
    const response = 'put' in change ? await client.put({ key, value }) : await client.deleteRange({ key });
    expect(Number(response.header.revision)).toBe(model.apply([change]));
  }
}

const flagsFor = (url: string): string[] => [`--backup-to=${url}`, '--backup-interval=100ms'];

describe('a continuous backup', () => {
  test('is restored with the expected hash at revisions before and after a crash, and refuses a revision beyond its end', async () => {
    const { server, client } = await serve(flagsFor(destination.url));
    const model = new HistoryModel();
    await write(client, model, 60);
    await destination.untilHolds(model.revision);
    await server.kill();
    await server.restart();
    await write(client, model, 40);
    await destination.untilHolds(model.revision);
    await server.kill();
    expect(await destination.lines('--check')).toMatchObject([{ state: 'ok', toRevision: model.revision }]);
    for (const revision of [2, 31, 62, 77, model.revision]) {
      const dataDir = await destination.restore(`--at-revision=${revision}`, '--exact');
      expect(await hashOfDirectory(dataDir)).toMatchObject({
        hash: model.hashKv(revision).hash,
        hashRevision: revision,
      });
    }
    const into = `--data-dir=${join(destination.dir, 'beyond')}`;
    const { exitCode, error } = await runQuorate('restore', '--from', destination.url, '--at-revision=9999', into);
    expect([exitCode, error]).toEqual([1, expect.stringContaining('does not hold revision 9999') as string]);
  });

  test('is restored with a higher, compacted revision, so that clients notice the restore', async () => {
    const { server, client } = await serve(flagsFor(destination.url));
    await client.put({ key: 'a', value: 'first' });
    await client.put({ key: 'a', value: 'second' });
    const { header } = await client.put({ key: 'b', value: 'third' });
    await destination.untilHolds(header.revision);
    await server.kill();
    const restored = await serve(flagsFor(destination.url), await destination.restore());
    const found = await restored.client.range({ key: 'a', range_end: 'c' });
    expect(found.kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['second', 'third']);
    expect(Number(found.header.revision)).toBeGreaterThan(1_000_000_000);
    await expect(restored.client.range({ key: 'a', revision: header.revision })).rejects.toThrow('compacted');
    // The restored server starts a new generation at the same destination.
    const later = await restored.client.put({ key: 'c', value: 'fourth' });
    await destination.untilHolds(later.header.revision);
    const lines = await destination.lines('--check');
    expect(new Set(lines.map(({ generation }) => generation)).size).toBe(2);
    expect(lines.every(({ state }) => state === 'ok')).toBe(true);
    const old = await destination.restore(`--at-revision=${header.revision}`, '--exact');
    expect((await hashOfDirectory(old)).hashRevision).toBe(Number(header.revision));
  });

  test('that is encrypted can be restored only with its key', async () => {
    const keyFile = join(destination.dir, 'key');
    await writeFile(keyFile, `${'0123456789abcdef'.repeat(4)}\n`);
    const { client } = await serve([...flagsFor(destination.url), `--backup-key-file=${keyFile}`]);
    const { header } = await client.put({ key: 'a', value: 'a secret' });
    await destination.untilHolds(header.revision);
    const without = await runQuorate('restore', '--from', destination.url, '--data-dir', join(destination.dir, 'x'));
    expect([without.exitCode, without.error]).toEqual([1, expect.stringContaining('is encrypted') as string]);
    const dataDir = await destination.restore('--exact', '--key-file', keyFile);
    const database = await readFile(join(dataDir, 'member', 'snap', 'db'));
    expect(database.includes('a secret')).toBe(true);
  });

  test('is restored by --restore-from each time the member loses its data', async () => {
    const flags = [...flagsFor(destination.url), `--restore-from=${destination.url}`];
    const dataDir = join(destination.dir, 'data');
    const { server, client } = await serve(flags, dataDir);
    for (let i = 0; i < 3; i++) {
      const { header } = await client.put({ key: `k${i}`, value: `v${i}` });
      await destination.untilHolds(header.revision);
      await server.kill();
      await rm(dataDir, { recursive: true });
      await server.restart();
      const { kvs } = await client.range({ key: 'k', range_end: 'l' });
      expect(kvs.map((kv) => Buffer.from(kv.value).toString())).toEqual(['v0', 'v1', 'v2'].slice(0, i + 1));
      // No temporary files remain.
      expect(await readdir(dataDir)).toEqual(['member']);
    }
  });

  test('is restored by --restore-from for a member with a separate WAL directory', async () => {
    const { server, client } = await serve(flagsFor(destination.url));
    const { header } = await client.put({ key: 'a', value: 'b' });
    await destination.untilHolds(header.revision);
    await server.kill();
    const walDir = join(destination.dir, 'wal');
    await mkdir(join(walDir, 'lost+found'), { recursive: true });
    const restored = await serve(
      [`--restore-from=${destination.url}`, `--wal-dir=${walDir}`],
      join(destination.dir, 'data'),
    );
    const { kvs } = await restored.client.range({ key: 'a' });
    expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['b']);
    expect(await readdir(walDir)).toContainEqual(expect.stringMatching(/\.wal$/));
  });

  test('is not restored by --restore-from for a member that joins an existing cluster', async () => {
    const { server, client } = await serve(flagsFor(destination.url));
    const { header } = await client.put({ key: 'a', value: 'b' });
    await destination.untilHolds(header.revision);
    await server.kill();
    const lonely = startQuorate({
      flags: [`--restore-from=${destination.url}`, '--initial-cluster-state=existing'],
      readyTimeoutMs: 10_000,
    });
    await expect(lonely).rejects.toThrow('not restoring from the backup');
  });

  test('in a folder that does not exist makes a start with --restore-from fail', async () => {
    const flags = [`--restore-from=file:///nowhere/at/all`];
    await expect(startQuorate({ flags })).rejects.toThrow('there is no folder /nowhere/at');
  });
});
