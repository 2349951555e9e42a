import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { terminate } from '../../support/filled-cluster.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';

withBundleForFile();

test('a wiped initial member that starts twice while its peers are down exits with "already been bootstrapped" when one returns', async () => {
  // The database must hold the bootstrap entries before the restart.
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--backend-batch-interval=10ms']);
  onTestFinished(() => cluster.stop());
  const [emptied, peer] = cluster.members as [ClusterMember, ClusterMember];
  await peer.client.put({ key: 'k', value: 'v' });
  // The peer's database must hold the members' client URLs.
  for (const { server } of cluster.members) await terminate(server);
  const { server } = emptied;
  await rm(join(server.dataDir, 'member'), { recursive: true });

  const alone = server.restart().catch(() => {});
  await expect.poll(() => server.logTail()).toContain('became pre-candidate');
  await terminate(server);
  await alone;

  const again = server.restart();
  again.catch(() => {});
  await expect.poll(() => server.logTail()).toContain('became pre-candidate');
  peer.server.restart().catch(() => {});
  await expect(again).rejects.toThrow('has already been bootstrapped');
});

test('a wiped initial member that never saw a leader can be restarted with --force-new-cluster, and then admits a new member', async () => {
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--backend-batch-interval=10ms']);
  onTestFinished(() => cluster.stop());
  const [forced, ...lost] = cluster.members as [ClusterMember, ...ClusterMember[]];
  const { server } = forced;
  for (const member of lost) await cluster.drop(member);
  await terminate(server);
  await rm(join(server.dataDir, 'member'), { recursive: true });

  const alone = server.restart().catch(() => {});
  await expect.poll(() => server.logTail()).toContain('became pre-candidate');
  await terminate(server);
  await alone;
  await server.restart(['--force-new-cluster']);

  const peerUrl = await cluster.newPeerUrl();
  await forced.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs: [peerUrl] });
  const joined = await cluster.join('quorate', peerUrl);
  await joined.client.put({ key: 'k', value: 'v' });
  expect((await forced.client.range({ key: 'k' })).kvs).toHaveLength(1);
});
