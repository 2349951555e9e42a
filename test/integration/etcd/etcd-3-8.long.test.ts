/**
 * Data and clusters of etcd 3.8. Its storage differs from 3.7's in two ways: the cluster and storage versions are 3.8.0,
 * and there are no .snap files. Without a real etcd 3.8, the tests give quorate's own output that shape.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks, need, optional } from '../../support/needs.ts';
import { storageIs } from '../../support/openable-storage.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdCommand, etcdSeries, startEtcd } from '../../support/real-etcd.ts';
import { type Everything, readEverything, writeRichData } from '../../support/rich-data.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

const ETCD_3_8 = optional(need('etcd 3.8 in ETCD_BIN_DIR', () => etcdSeries() === '3.8'));

const PLAIN = { auth: false, alarm: false };
const READY = { readyTimeoutMs: 60_000 };
const SHA256_BYTES = 32;

const dir = tempDir('etcd-3-8-', afterAll);
const cleanups: (() => unknown)[] = [];

withBundleForFile();
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function connect(server: ServerProcess): RawClient {
  const client = new RawClient(server.endpoint);
  cleanups.push(
    () => server.stop(),
    () => client.close(),
  );
  return client;
}

/** etcd 3.8.0-alpha.0 still writes these files; later 3.8 builds do not. */
function removeSnapFiles(dataDir: string): void {
  const snap = join(dataDir, 'member/snap');
  for (const name of readdirSync(snap)) if (name.endsWith('.snap')) rmSync(join(snap, name));
}

/** Rewrites the cluster and storage versions of a bbolt file, whose data pages have no checksums. */
function asVersion38(database: Buffer): Buffer {
  const parts = database.toString('latin1').split('Version3.7.0');
  expect(parts).toHaveLength(3);
  return Buffer.from(parts.join('Version3.8.0'), 'latin1');
}

async function reshape(dataDir: string, snapshot: string): Promise<void> {
  await quorateOutput('to-etcd', '--data-dir', dataDir);
  const database = join(dataDir, 'member/snap/db');
  writeFileSync(database, asVersion38(readFileSync(database)));
  const saved = asVersion38(readFileSync(snapshot).subarray(0, -SHA256_BYTES));
  writeFileSync(snapshot, Buffer.concat([saved, createHash('sha256').update(saved).digest()]));
}

for (const isReal of [false, true]) {
  const source = isReal ? 'real' : 'reshaped';
  describe.skipIf(isReal && lacks(ETCD, ETCD_3_8))(`${source} data of etcd 3.8`, () => {
    const [dataDir, snapshot] = [join(dir, source), join(dir, `${source}.db`)];
    let before: Everything;

    beforeAll(async () => {
      const options = { dataDir, flags: ['--snapshot-count=20'], ...READY };
      const server = await (isReal ? startEtcd(options) : startQuorate(options));
      const client = connect(server);
      await storageIs(client, isReal ? '3.8.0' : '3.7.0');
      await writeRichData(client, PLAIN);
      before = await readEverything(client, PLAIN);
      await quorateOutput('snapshot', 'save', snapshot, `--endpoints=${server.endpoint}`, '--dial-timeout=30s');
      await server.kill();
      if (!isReal) await reshape(dataDir, snapshot);
      removeSnapFiles(dataDir);
    });

    test('a directory is migrated, keeps its version, and is converted back for etcd 3.8', async () => {
      const quorate = await startQuorate({ dataDir, ...READY });
      const client = connect(quorate);
      expect(await readEverything(client, PLAIN)).toEqual(before);
      await client.put({ key: 'later', value: 'x' });
      const after = await readEverything(client, PLAIN);
      expect((await client.status()).storageVersion).toBe('3.8.0');
      await quorate.kill();

      expect(await quorateOutput('to-etcd', '--data-dir', dataDir)).toContain(
        'etcd 3.8 or newer can start on it, and so can this release of quorate.',
      );
      const next = await (lacks(ETCD, ETCD_3_8) ? startQuorate : startEtcd)({ dataDir, ...READY });
      expect(await readEverything(connect(next), PLAIN)).toEqual(after);
    });

    test('a snapshot is restored, and its cluster can be downgraded to 3.7', async () => {
      const restored = join(dir, `${source}-restored`);
      await quorateOutput('snapshot', 'restore', snapshot, '--data-dir', restored);
      const flags = ['--downgrade-check-time=200ms'];
      const quorate = await startQuorate({ dataDir: restored, flags, ...READY });
      const client = connect(quorate);
      expect(await readEverything(client, PLAIN)).toEqual(before);
      expect(await client.downgrade('ENABLE', '3.7')).toMatchObject({ version: '3.8' });
      await storageIs(client, '3.7.0');
      await until('the downgrade ends', async () => quorate.logTail().includes('the cluster has been downgraded'));
    });
  });
}

test.skipIf(lacks(ETCD, ETCD_3_8))(
  'a mixed cluster at version 3.8 supports joins, leadership transfers, conversion in both directions and a downgrade',
  async () => {
    const flags = ['--snapshot-count=20', '--snapshot-catchup-entries=5', '--strict-reconfig-check=false'];
    const cluster = await TestCluster.start(['etcd'], flags, { ...READY, quorate: quorateCommand() });
    cleanups.push(() => cluster.stop());
    const etcd = await cluster.leader();
    await storageIs(etcd.client, '3.8.0');
    await writeRichData(etcd.client, PLAIN);
    const peerUrl = await cluster.newPeerUrl();
    await etcd.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs: [peerUrl] });
    const ours = await cluster.join('quorate', peerUrl);
    await cluster.moveLeader(ours);
    await etcd.client.put({ key: 'led by quorate', value: 'x' });
    const expected = await readEverything(etcd.client, PLAIN);
    expect(await readEverything(ours.client, PLAIN)).toEqual(expected);

    await ours.server.replaceWith(etcdCommand(), () => quorateOutput('to-etcd', '--data-dir', ours.server.dataDir));
    await cluster.leader(60_000);
    expect(await readEverything(ours.client, PLAIN)).toEqual(expected);
    await ours.server.replaceWith(quorateCommand(), async () => removeSnapFiles(ours.server.dataDir));
    await cluster.leader(60_000);
    expect(await readEverything(ours.client, PLAIN)).toEqual(expected);

    // An etcd leader starts a downgrade only if every member reports version 3.8.
    await cluster.moveLeader(etcd);
    await etcd.client.downgrade('ENABLE', '3.7');
    await storageIs(ours.client, '3.7.0');
  },
);
