/** Moves quorate's data back to etcd through a snapshot. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import { ETCD, lacks } from '../../support/needs.ts';
import { lowerStorageForEtcd, storageIs } from '../../support/openable-storage.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdSeries, etcdToolPath, startEtcd, type EtcdTool } from '../../support/real-etcd.ts';
import { readEverything, writeRichData } from '../../support/rich-data.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 120_000 });

const dir = tempDir('snapshot-restore-', afterAll);

function run(tool: EtcdTool, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(etcdToolPath(tool), args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${tool} ${args.join(' ')} failed: ${stderr}`);
  return stdout;
}

it("a snapshot restored by etcdutl starts a real etcd with all of quorate's data", async (context) => {
  context.skip(lacks(ETCD));
  const quorate = await startQuorate();
  const client = new RawClient(quorate.endpoint);
  await writeRichData(client);
  if (etcdSeries() === '3.6') await expectRefused(quorate.endpoint, client);
  await lowerStorageForEtcd(client);
  const before = await readEverything(client);
  const { members } = await client.memberList();
  const file = join(dir, 'snapshot.db');
  run('etcdctl', '--endpoints', quorate.endpoint, '--user', 'root:secret', 'snapshot', 'save', file);
  client.close();
  await quorate.stop();

  const status = JSON.parse(run('etcdutl', 'snapshot', 'status', file, '-w', 'json')) as { revision: number };
  expect(BigInt(status.revision)).toBe(before.revision);

  const dataDir = join(dir, 'restored');
  const [self] = members;
  const peerUrl = self?.peerURLs[0] ?? '';
  const flags = ['--name=n1', `--initial-cluster=n1=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`];
  run('etcdutl', 'snapshot', 'restore', file, '--data-dir', dataDir, ...flags);
  const etcd = await startEtcd({ dataDir });
  const restored = new RawClient(etcd.endpoint);
  try {
    expect(await readEverything(restored)).toEqual(before);
    // The members are those given to the restore, which here are the same as before.
    expect((await restored.memberList()).members).toMatchObject([{ name: 'n1', peerURLs: [peerUrl], ID: self?.ID }]);
    await until('a write, once the alarm is off', async () => {
      const { alarms } = await restored.alarm({ action: 'GET' });
      for (const { memberID } of alarms) await restored.alarm({ action: 'DEACTIVATE', memberID, alarm: 'NOSPACE' });
      const { header } = await restored.put({ key: 'later', value: 'x' });
      return header.revision === before.revision + 1n;
    });
  } finally {
    restored.close();
    await etcd.stop();
  }
});

/** Expects the refusal of etcd 3.6 to open what etcd 3.7 has saved. */
async function expectRefused(endpoint: string, client: RawClient): Promise<void> {
  await storageIs(client, '3.7.0');
  const file = join(dir, 'newer.db');
  const dataDir = join(dir, 'newer');
  run('etcdctl', '--endpoints', endpoint, '--user', 'root:secret', 'snapshot', 'save', file);
  run('etcdutl', 'snapshot', 'restore', file, '--data-dir', dataDir);
  await expect(startEtcd({ dataDir })).rejects.toThrow(/version .*3.7.0.* is not supported/);
}
