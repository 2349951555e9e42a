/** A physical compaction waits only for the member that received it, so the others may report its hash later. */
import { expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { terminate } from '../../support/filled-cluster.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';

withBundleForFile();

const SLOW_COMPACTION = ['--compaction-batch-limit=1', '--compaction-sleep-interval=100ms'];

test('the hashes at a compact revision agree once the slowest member has compacted', async () => {
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
  onTestFinished(() => cluster.stop());
  const [slow] = (await cluster.followers()) as [ClusterMember];
  await terminate(slow.server);
  await slow.server.restart(SLOW_COMPACTION);
  const { client } = await cluster.leader();
  for (let at = 0; at < 20; at++) await client.put({ key: 'replaced', value: `${at}` });
  await client.compact({ revision: (await client.status()).header.revision, physical: true });
  expect(new Set(await cluster.hashes()).size).toBe(1);
});
