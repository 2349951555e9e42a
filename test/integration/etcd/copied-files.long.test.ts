/** Operators restore by removing and copying files, as they do with etcd. */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { nextStart } from '#member/offline/next-start.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { tempDir } from '../../support/temp-dir.ts';

const work = tempDir('copied-files-', afterAll);
const [snapshot, empty, restored] = [join(work, 'saved.db'), join(work, 'empty'), join(work, 'restored')];

async function serving<T>(dataDir: string, use: (client: RawClient) => Promise<T>): Promise<T> {
  const server = await startQuorate({ dataDir });
  const client = new RawClient(server.endpoint);
  try {
    return await use(client);
  } finally {
    client.close();
    await server.stop();
  }
}

const keysIn = (dataDir: string): Promise<number> =>
  serving(dataDir, async (client) => (await client.range({ key: 'k' })).kvs.length);

function copyOf(dir: string): string {
  const copy = mkdtempSync(join(work, 'data-'));
  cpSync(dir, copy, { recursive: true });
  return copy;
}

beforeAll(async () => {
  await serving(empty, () => Promise.resolve());
  await serving(copyOf(empty), async (client) => {
    await client.put({ key: 'k' });
    writeFileSync(snapshot, Buffer.concat((await client.snapshot().drain()).map(({ blob }) => blob)));
  });
  await quorateOutput('snapshot', 'restore', snapshot, '--data-dir', restored);
}, 120_000);

test.for([
  ['a snapshot over the guard', [], snapshot, 'member/snap/db'],
  ['a restored directory over the old one', [], restored, '.'],
  ['a snapshot into an emptied directory', ['member'], snapshot, 'member/snap/db'],
] as const)('a member refuses %s, and names the restore', async ([, removed, source, target]) => {
  const dataDir = copyOf(empty);
  for (const path of removed) rmSync(join(dataDir, path), { recursive: true });
  cpSync(source, join(dataDir, target), { recursive: true });
  expect(nextStart(dataDir).step).not.toBe('reopen');
  await expect(keysIn(dataDir)).rejects.toThrow('quorate snapshot restore');
});

test("etcd's original files are kept in member, also those that an earlier release put beside it", async () => {
  const dataDir = copyOf(restored);
  expect([await keysIn(dataDir), readdirSync(dataDir)]).toEqual([1, ['member']]);
  renameSync(join(dataDir, 'member/etcd-original'), join(dataDir, 'etcd-original'));
  mkdirSync(join(dataDir, 'member/etcd-original'));
  expect([await keysIn(dataDir), readdirSync(dataDir)]).toEqual([1, ['member']]);
  expect(await keysIn(join(dataDir, 'member/etcd-original-2'))).toBe(1);
});
