/** One member of three starts with a key that the others lack. No repair by the majority may delete that key. */
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { databasePath, flipBit, lmdbPages } from '../../support/file-damage.ts';
import { sample } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import { PREVIOUS, releasedQuorate, releaseCommit } from '../../support/released-quorate.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 240_000 });
withBundleForFile();

const ONLY_COPY = 'the only copy';
const FLAGS = ['--election-timeout=500', '--snapshot-count=20', '--experimental-snapshot-catchup-entries=5'];
/** An inquiry takes four election timeouts. */
const DECISION_MS = 4000;

/** etcd starts the members, because quorate refuses to bootstrap from different snapshots. */
async function startDiffering(): Promise<{ dir: string; complete: ClusterMember; other: ClusterMember }> {
  const dir = tempDir('inherited-');
  const source = await startEtcd();
  const client = new RawClient(source.endpoint);
  for (const [key, value] of Object.entries({ common: 'on all members', extra: ONLY_COPY })) {
    await client.put({ key, value });
    await quorateOutput('snapshot', 'save', join(dir, `${key}.db`), `--endpoints=${source.endpoint}`);
  }
  client.close();
  await source.stop();
  const snapshots = ['extra.db', 'common.db', 'common.db'];
  const cluster = await TestCluster.start(['etcd', 'etcd', 'etcd'], FLAGS, {
    prepare: async ({ name, peerUrl }, initial) => {
      const member = [`--name=${name}`, `--initial-cluster=${initial}`, `--initial-advertise-peer-urls=${peerUrl}`];
      const file = join(dir, snapshots.shift() as string);
      await quorateOutput('snapshot', 'restore', file, `--data-dir=${join(dir, name)}`, ...member);
      return join(dir, name);
    },
  });
  onTestFinished(() => cluster.stop());
  await Promise.all(cluster.members.map(({ server }) => server.replaceWith(quorateCommand())));
  const [complete, other] = cluster.members as [ClusterMember, ClusterMember];
  await until('the report', async () => (await differences(complete)) === 2, 30_000);
  return { dir, complete, other };
}

function differences({ server }: ClusterMember): Promise<number> {
  return sample(server.endpoint, 'quorate_inherited_differences');
}

async function terminate({ server }: ClusterMember): Promise<void> {
  server.signal('SIGTERM');
  await server.exited();
}

function put({ client }: ClusterMember, value = ''): Promise<unknown> {
  return until('a put', () => client.put({ key: 'filler', value }).then(() => true));
}

const keptPath = ({ server }: ClusterMember): string => join(server.dataDir, 'member/snap/kept-1.mdb');

test('a member restored with a key that its peers lack is not repaired by majority, and keeps a copy when a Raft snapshot replaces it', async ({
  skip,
}) => {
  skip(lacks(ETCD, releaseCommit(PREVIOUS)));
  const previous = await releasedQuorate(PREVIOUS);
  const { dir, complete, other } = await startDiffering();
  await until('the details', () =>
    Promise.resolve(complete.server.logTail(200).includes('keys: 2 here, 1 on the peer')),
  );
  for (const next of [previous, quorateCommand()]) {
    for (let round = 0; round < 8; round++) await Promise.all([put(other), sleep(DECISION_MS / 8)]);
    expect((await complete.client.range({ key: 'extra' })).kvs).toHaveLength(1);
    expect(await sample(complete.server.endpoint, 'quorate_damage_detected_total')).toBe(0);
    await complete.server.replaceWith(next);
  }
  await terminate(complete);
  // The leader keeps entries for a lagging member, up to 16 MB.
  for (let round = 0; round < 40; round++) await put(other, 'x'.repeat(1e6));
  await complete.server.restart();
  await until('the end of the difference', async () => (await differences(other)) === 0, 60_000);

  // As in the runbook.
  mkdirSync(join(dir, 'kept/member/snap'), { recursive: true });
  copyFileSync(keptPath(complete), databasePath(join(dir, 'kept')));
  const saved = await runQuorate(
    'snapshot',
    'save',
    `--data-dir=${join(dir, 'kept')}`,
    '--salvage',
    join(dir, 'kept.db'),
  );
  expect(saved.out, saved.error).toContain('kept.db');
  expect(readFileSync(join(dir, 'kept.db')).includes(ONLY_COPY)).toBe(true);
});

test("a member that started with an extra key keeps a copy of its damaged database when a peer's replaces it", async ({
  skip,
}) => {
  skip(lacks(ETCD));
  const { complete } = await startDiffering();
  await terminate(complete);
  for (const { path, offset, bytes } of lmdbPages(databasePath(complete.server.dataDir)))
    if (bytes.includes('on all members')) flipBit(path, offset + bytes.indexOf('on all members'));
  await complete.server.restart().catch(() => {});
  await until('the repair', async () => (await complete.client.range({ key: 'common' })).kvs.length === 1, 60_000);
  expect(readFileSync(keptPath(complete)).includes(ONLY_COPY)).toBe(true);
});
