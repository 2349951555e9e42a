/** A cluster of etcd 3.5 and quorate members. Each kind leads in turn, and all hold the same data. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdSeries } from '../../support/real-etcd.ts';
import { TestCluster, Writer, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { text } from '../../support/values.ts';

describe.skipIf(lacks(ETCD))('one etcd member and two quorate members', () => {
  let cluster: TestCluster;

  withBundleForFile();

  beforeAll(async () => {
    cluster = await TestCluster.start(['etcd', 'quorate', 'quorate']);
  });

  afterAll(async () => {
    await cluster?.stop();
  });

  test('agree on the member list and the cluster version', async () => {
    await cluster.leader();
    for (const { server, client } of cluster.members) {
      const { members } = await client.memberList({ linearizable: true });
      expect(members.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
      expect(members.every(({ clientURLs }) => clientURLs.length === 1)).toBe(true);
      const version = async (): Promise<unknown> => (await fetch(`${server.clientUrl}/version`)).json();
      await expect.poll(version).toMatchObject({ etcdcluster: `${etcdSeries()}.0` });
    }
  });

  test.each([0, 1, 2])('all serve reads and writes while member %i leads', async (index) => {
    await cluster.moveLeader(cluster.members[index] as ClusterMember);
    for (const [i, writer] of cluster.members.entries()) {
      const key = `led by ${index}, written through ${i}`;
      await writer.client.put({ key, value: 'x' });
      await writer.client.txn({
        compare: [{ key, target: 'VERSION', result: 'EQUAL', version: 1 }],
        success: [{ request_put: { key, value: 'y' } }],
      });
      for (const { client } of cluster.members) {
        const { kvs } = await client.range({ key });
        expect(kvs.map(({ value }) => text(value))).toEqual(['y']);
      }
    }
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test.each([0, 1])('all serve lease calls while member %i leads', async (index) => {
    await cluster.moveLeader(cluster.members[index] as ClusterMember);
    const first = cluster.members[2] as ClusterMember;
    const { ID } = await first.client.leaseGrant({ TTL: 20 });
    await first.client.put({ key: `leased ${index}`, value: 'x', lease: ID });
    for (const { client } of cluster.members) {
      const stream = client.leaseKeepAlive();
      const renewedMs = performance.now();
      stream.send({ ID });
      expect((await stream.next()).TTL).toBe(20n);
      stream.cancel();
      const { TTL, keys } = await client.leaseTimeToLive({ ID, keys: true });
      expect(TTL).toBeGreaterThanOrEqual(Math.floor(20 - (performance.now() - renewedMs) / 1000));
      expect(keys.map(text)).toEqual([`leased ${index}`]);
    }
    await (cluster.members[1] as ClusterMember).client.leaseRevoke(ID);
    expect((await first.client.range({ key: `leased ${index}` })).kvs).toEqual([]);
  });

  test('lose no acknowledged write when a leader of each kind is killed', async () => {
    const writer = new Writer('load/', () => cluster.running.map(({ client }) => client)).start();
    for (const member of [cluster.members[0], cluster.members[1]] as ClusterMember[]) {
      await cluster.moveLeader(member);
      await sleep(300);
      await member.server.kill();
      expect(await cluster.leader()).not.toBe(member);
      const count = writer.acknowledged.length;
      await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(count + 20);
      await member.server.restart();
      await cluster.leader();
    }
    await writer.stop();
    for (const { client } of cluster.members) expect(await writer.missing(client)).toEqual([]);
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('all apply a compaction that was requested through the etcd member', async () => {
    const [etcd, ours] = cluster.members as [ClusterMember, ClusterMember];
    const { header } = await ours.client.put({ key: 'compact', value: 'x' });
    await etcd.client.compact({ revision: header.revision, physical: true });
    await expect(ours.client.range({ key: 'compact', revision: header.revision - 1n })).rejects.toMatchObject({
      message: 'etcdserver: mvcc: required revision has been compacted',
    });
    // The hash at the compacted revision changes when a member finishes the compaction, as in etcd.
    await ours.client.put({ key: 'compact', value: 'y' });
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('accept a quorate member as a learner, promote it, and remove a voter', async () => {
    const [etcd, ours] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    // A member counts as healthy once it has been connected for five seconds.
    await sleep(5500);
    await cluster.moveLeader(etcd);
    const peerUrl = await cluster.newPeerUrl();
    const added = await etcdctl(ours.server.endpoint, ['member', 'add', 'm4', '--learner', `--peer-urls=${peerUrl}`]);
    expect(added).toMatchObject({ code: 0 });
    const learner = await cluster.join('quorate', peerUrl);
    const hex = learner.id.toString(16);
    // It must remain a learner after the update, even on etcd versions that copy more than the URLs.
    const updated = await etcdctl(ours.server.endpoint, ['member', 'update', hex, `--peer-urls=${peerUrl}`]);
    expect(updated).toMatchObject({ code: 0 });
    for (const { client } of [etcd, ours]) {
      const { members } = await client.memberList({ linearizable: true });
      expect(members.find(({ ID }) => ID === learner.id)).toMatchObject({ isLearner: true });
    }
    await expect.poll(async () => (await etcdctl(ours.server.endpoint, ['member', 'promote', hex])).code).toBe(0);
    // The member has to apply its promotion first.
    await until('a put through the newcomer', async () => {
      await learner.client.put({ key: 'by the newcomer', value: 'x' });
      return true;
    });
    expect(new Set(await cluster.hashes()).size).toBe(1);
    await sleep(5500);
    const removed = await etcdctl(learner.server.endpoint, ['member', 'remove', ours.id.toString(16)]);
    expect(removed).toMatchObject({ code: 0 });
    await ours.server.exited();
    await cluster.drop(ours);
    await cluster.leader();
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });
});
