/** A member whose database was altered while it was down is detected at its start, and by an etcd or quorate leader. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, test } from 'vitest';
import { alterDatabase } from '../../support/altered-database.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdIsAtLeast } from '../../support/real-etcd.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';

const RIGHT = 'what was acknowledged';
const WRONG = 'something else really';
const CORRUPT = { message: 'etcdserver: corrupt cluster', code: 15 };

describe('a database that was altered offline', () => {
  let cluster: TestCluster;

  withBundleForFile();

  afterEach(() => cluster?.stop());

  async function start(kinds: readonly ServerKind[], flags: readonly string[]): Promise<ClusterMember[]> {
    cluster = await TestCluster.start(kinds, flags);
    const { client } = await cluster.leader();
    await client.put({ key: 'altered', value: RIGHT });
    await flush();
    return cluster.members;
  }

  /** Makes every member write all acknowledged entries to its database file, as a defragmentation must. */
  async function flush(): Promise<void> {
    await cluster.hashes();
    await Promise.all(cluster.members.map(({ client }) => client.defragment()));
  }

  async function alterStopped({ server }: ClusterMember, from = RIGHT, to = WRONG): Promise<void> {
    await server.kill();
    await alterDatabase(server.dataDir, from, to);
  }

  const alarms = async ({ client }: ClusterMember): Promise<unknown> => (await client.alarm({})).alarms;

  test.skipIf(lacks(ETCD))(
    'fails the initial corruption check on a quorate member and on an etcd member of a mixed cluster',
    async () => {
      const [etcd, first, second] = (await start(
        ['etcd', 'quorate', 'quorate'],
        ['--experimental-initial-corrupt-check=true', '--snapshot-count=10'],
      )) as [ClusterMember, ClusterMember, ClusterMember];
      // At that point of its start, etcd knows its peers only from a snapshot.
      for (let i = 0; i < 20; i++) await second.client.put({ key: `filler ${i}`, value: 'x' });
      await flush();
      await first.server.kill();
      await first.server.restart();
      expect(first.server.logTail()).toContain('initial corruption check passed');
      for (const member of [first, etcd]) {
        await alterStopped(member);
        await expect(member.server.restart()).rejects.toThrow('found data inconsistency with peers');
        await alterStopped(member, WRONG, RIGHT);
        await member.server.restart();
      }
      await cluster.leader();
      await second.client.put({ key: 'all', value: 'well' });
      expect(new Set(await cluster.hashes()).size).toBe(1);
    },
  );

  test.skipIf(lacks(ETCD))(
    'raises CORRUPT in the periodic check of a leader of the other kind, and writes fail until it is reverted and disarmed',
    async () => {
      const [etcd, ours, third] = (await start(
        ['etcd', 'quorate', 'quorate'],
        ['--experimental-corrupt-check-time=500ms'],
      )) as [ClusterMember, ClusterMember, ClusterMember];
      for (const [leader, altered] of [
        [etcd, ours],
        [ours, etcd],
      ] as const) {
        await cluster.moveLeader(leader);
        await sleep(1500);
        expect(await alarms(third)).toEqual([]);
        await alterStopped(altered);
        await altered.server.restart();
        // etcd up to 3.5 does not name the corrupt member.
        const alarm = {
          memberID: leader === etcd && !etcdIsAtLeast('3.6') ? 0n : altered.id,
          alarm: 'CORRUPT',
        } as const;
        await expect.poll(() => alarms(third)).toEqual([alarm]);
        for (const { client } of cluster.members) {
          await expect(client.put({ key: 'refused', value: 'x' })).rejects.toMatchObject(CORRUPT);
          await expect(client.compact({ revision: 2 })).rejects.toMatchObject(CORRUPT);
          await expect(client.leaseGrant({ TTL: 10 })).rejects.toMatchObject(CORRUPT);
          expect((await client.range({ key: 'refused' })).kvs).toEqual([]);
        }
        await alterStopped(altered, WRONG, RIGHT);
        await altered.server.restart();
        // A check that is in progress may raise the alarm once more.
        const write = async (): Promise<unknown> => {
          await third.client.alarm({ action: 'DEACTIVATE', ...alarm });
          return third.client.put({ key: 'accepted', value: 'again' }).then(() => 'accepted', String);
        };
        await expect.poll(write).toBe('accepted');
      }
    },
  );

  test.skipIf(lacks(ETCD))(
    'is detected by the compaction hash check, which marks the minority as corrupt',
    async () => {
      const [etcd, ours, altered] = (await start(
        ['etcd', 'quorate', 'quorate'],
        ['--experimental-compact-hash-check-enabled=true', '--experimental-compact-hash-check-time=500ms'],
      )) as [ClusterMember, ClusterMember, ClusterMember];
      const compact = async (): Promise<void> => {
        const { header } = await ours.client.put({ key: 'next', value: 'x' });
        for (const { client } of cluster.members) await client.range({ key: 'next' });
        await ours.client.compact({ revision: header.revision, physical: true });
      };
      await cluster.moveLeader(ours);
      await compact();
      await sleep(1500);
      expect(await alarms(etcd)).toEqual([]);
      await alterStopped(altered);
      await altered.server.restart();
      await cluster.leader();
      await cluster.moveLeader(ours);
      await compact();
      // While only two of three members respond, the wrong one is unknown, so an alarm without a member ID may come
      // first.
      const alarm = { memberID: altered.id, alarm: 'CORRUPT' };
      await expect.poll(() => alarms(etcd)).toContainEqual(alarm);
    },
  );
});
