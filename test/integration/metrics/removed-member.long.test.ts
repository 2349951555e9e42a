import { expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../support/test-cluster.ts';

test("a removed member's series end, except that of an active alarm", async () => {
  const cluster = await TestCluster.start(
    ['quorate', 'quorate', 'quorate'],
    ['--strict-reconfig-check=false', '--auto-disarm=false'],
  );
  onTestFinished(() => cluster.stop());
  const { client, server } = await cluster.leader();
  const [removed = 0n, kept = 0n] = cluster.members.filter((each) => each.server !== server).map(({ id }) => id);
  const namesWith = async (id: bigint): Promise<string[]> => {
    const lines = (await (await fetch(`${server.clientUrl}/metrics`)).text()).split('\n');
    return lines.filter((line) => line.includes(`"${id.toString(16)}"`)).map((line) => line.replace(/\{.*/, ''));
  };
  await client.alarm({ action: 'ACTIVATE', memberID: removed, alarm: 'NOSPACE' });
  await expect.poll(() => namesWith(removed)).toContain('etcd_network_peer_received_bytes_total');

  await client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: removed });
  expect(await namesWith(removed)).toEqual(['etcd_debugging_server_alarms']);
  await client.alarm({ action: 'DEACTIVATE', memberID: removed, alarm: 'NOSPACE' });
  expect(await namesWith(removed)).toEqual([]);
  expect(await namesWith(kept)).toContain('etcd_network_active_peers');
});
