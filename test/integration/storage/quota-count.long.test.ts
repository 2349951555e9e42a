/** What counts against the quota, beside etcd and in a database whose stored count is stale. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { STATES, unpack } from '../../releases/archive.ts';
import { sample } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

const KEYS_PER_TXN = 50;

function clientOf(server: ServerProcess): RawClient {
  const client = new RawClient(server.endpoint);
  onTestFinished(() => client.close());
  return client;
}

async function fill(server: ServerProcess, keys: number, valueBytes: number): Promise<void> {
  const client = clientOf(server);
  for (let first = 0; first < keys; first += KEYS_PER_TXN) {
    const success = Array.from({ length: KEYS_PER_TXN }, (_, at) => ({
      request_put: { key: String(first + at).padStart(80, 'k'), value: 'v'.repeat(valueBytes) },
    }));
    await client.txn({ success });
  }
  // This commits the writes, and gives the smallest file.
  await client.defragment();
}

const counted = (server: ServerProcess): Promise<number> => sample(server.endpoint, 'quorate_quota_used_bytes');

test.skipIf(lacks(ETCD)).each([
  ['a large index', 5000, 10],
  ['much padding', 200, 16_500],
])("data with %s fits a quota of the size of etcd's file", async (_, keys, valueBytes) => {
  const server = await startEtcd();
  onTestFinished(() => server.stop());
  await fill(server, keys, valueBytes);
  const { dbSize: quota } = await clientOf(server).status();
  const flags = [`--quota-backend-bytes=${quota}`];

  const command = quorateCommand();
  await server.replaceWith({ ...command, args: [...command.args, ...flags] });
  const client = clientOf(server);
  await client.put({ key: 'k', value: 'v' });
  expect((await client.status()).dbSizeInUse).toBeGreaterThan(quota);
  const bytes = await counted(server);
  expect(bytes).toBeGreaterThan(keys * (80 + valueBytes));
  const { out } = await runQuorate('doctor', `--endpoints=${server.endpoint}`);
  expect(Number(/quota .*?(\d+)% of/.exec(out)?.[1]) / 100).toBeCloseTo(bytes / Number(quota), 1);
  await expect(client.put({ key: 'k', value: 'v'.repeat(Number(quota) - bytes) })).rejects.toThrow('space exceeded');

  // Writes that are not flushed yet count no more than stored ones.
  const fresh = await startQuorate({ flags: [...flags, '--backend-batch-interval=1h'] });
  onTestFinished(() => fresh.stop());
  await fill(fresh, keys, valueBytes);
  expect((await counted(fresh)) / bytes).toBeCloseTo(1, 2);
});

// 0.5.0 ran fill() and stored the count. After a rollback, 0.4.0 ran fill() again, and did not update the count.
test('the writes of a release that ignored the stored count are counted', async () => {
  const fresh = await startQuorate();
  onTestFinished(() => fresh.stop());
  await fill(fresh, 2000, 10);
  const bytes = await counted(fresh);

  const dir = tempDir('stale-count-');
  unpack(join(STATES, '0.4.0-stale-count.tar.gz'), dir);
  const server = await startQuorate({ dataDir: join(dir, 'data') });
  onTestFinished(() => server.stop());
  const estimate = await counted(server);
  expect(estimate / bytes).toBeGreaterThan(2);
  expect(estimate / bytes).toBeLessThan(2.3);
  await fill(server, 2000, 10);
  expect(((await counted(server)) - estimate) / bytes).toBeCloseTo(1, 1);
});
