/** Downgrades a cluster to 3.6 and 3.5, and replaces it with an etcd member of that version. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { expectError } from '../../support/expect-error.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { text } from '../../support/values.ts';

const available = !lacks(ETCD);

/** How long a member must have been connected to count as healthy. */
const HEALTHY_MS = 5500;
/** The leader checks every four seconds. */
const DECIDED = { timeout: 20_000 };
/** The downgrade steps from 3.7, in order. */
const STEPS = available && etcdSeries() === '3.6' ? ['3.6'] : ['3.6', '3.5'];
const LAST = STEPS.at(-1) ?? '';

describe.skipIf(lacks(ETCD))('a cluster downgrade', () => {
  let cluster: TestCluster;
  let ours: ClusterMember;

  withBundleForFile();

  beforeAll(async () => {
    cluster = await TestCluster.start(['quorate'], ['--experimental-downgrade-check-time=500ms']);
    [ours] = cluster.members as [ClusterMember];
  });

  afterAll(() => cluster?.stop());

  async function versions(url = ours.server.clientUrl): Promise<unknown> {
    return (await fetch(`${url}/version`)).json();
  }

  test('can be cancelled, which leaves the cluster version unchanged', async () => {
    const { client } = ours;
    await expect.poll(() => versions(), DECIDED).toMatchObject({ etcdcluster: '3.7.0', storage: '3.7.0' });
    expect(await client.downgrade('CANCEL', '')).toMatchObject({ version: '3.7' });
    await expectError(client.downgrade('ENABLE', 'x'), 'WrongDowngradeVersionFormat');
    await expectError(client.downgrade('ENABLE', '3.5'), 'InvalidDowngradeTargetVersion');
    expect(await client.downgrade('ENABLE', '3.6')).toMatchObject({ version: '3.7' });
    expect((await client.status()).downgradeInfo).toEqual({ enabled: true, targetVersion: '3.6.0' });
    await client.downgrade('CANCEL', '');
    expect((await client.status()).downgradeInfo).toEqual({ enabled: false, targetVersion: '' });
    await expect.poll(() => versions(), DECIDED).toMatchObject({ etcdcluster: '3.7.0' });
  });

  test('lowers the cluster and storage versions one step at a time, and survives a restart', async () => {
    const { client, server } = ours;
    for (const step of STEPS) {
      await client.downgrade('ENABLE', step);
      const lowered = { etcdserver: '3.7.4', etcdcluster: `${step}.0`, storage: `${step}.0` };
      await expect.poll(() => versions(), DECIDED).toEqual(lowered);
      const metrics = await (await fetch(`${server.clientUrl}/metrics`)).text();
      expect(metrics).toContain(`\netcd_cluster_version{cluster_version="${step}"} 1\n`);
      expect(metrics).toContain('\netcd_cluster_version{cluster_version="3.7"} 0\n');
    }
    if (LAST === '3.5') await expectError(client.downgrade('VALIDATE', '3.4.0'), 'InvalidDowngradeTargetVersion');
    await server.kill();
    await server.restart();
    expect(await client.status()).toMatchObject({
      storageVersion: `${LAST}.0`,
      downgradeInfo: { enabled: true, targetVersion: `${LAST}.0` },
    });
    expect(await versions()).toMatchObject({ etcdcluster: `${LAST}.0` });
  });

  test('completes when an etcd member of the target version joins, which keeps the data after the quorate member is removed', async (context) => {
    if (etcdIsAtLeast('3.7')) {
      const reason = `the real etcd is ${etcdSeries()}, which a cluster at ${LAST} does not go on to`;
      context.skip(reason);
    }

    await ours.client.put({ key: 'kept', value: 'x' });
    const peerUrl = await cluster.newPeerUrl();
    const added = await etcdctl(ours.server.endpoint, ['member', 'add', 'm2', `--peer-urls=${peerUrl}`]);
    expect(added).toMatchObject({ code: 0 });
    const etcd = await cluster.join('etcd', peerUrl);
    await (await cluster.leader()).client.put({ key: 'common', value: 'x' });
    expect(new Set(await cluster.hashes()).size).toBe(1);
    // Every member now reports that version, and the etcd member cannot go higher.
    const enabled = async (): Promise<string> => (await fetch(`${peerUrl}/downgrade/enabled`)).text();
    await expect.poll(enabled, DECIDED).toBe('false');
    expect(await versions()).toMatchObject({ etcdcluster: `${LAST}.0` });
    await sleep(HEALTHY_MS);
    const removed = await etcdctl(etcd.server.endpoint, ['member', 'remove', ours.id.toString(16)]);
    expect(removed).toMatchObject({ code: 0 });
    await ours.server.exited();
    await cluster.drop(ours);
    // etcd refuses a removed leader's transfer, and its election fails the reads that are pending.
    expect(await cluster.leader()).toBe(etcd);
    const { kvs } = await etcd.client.range({ key: 'kept' });
    expect(kvs.map(({ value }) => text(value))).toEqual(['x']);
  });
});
