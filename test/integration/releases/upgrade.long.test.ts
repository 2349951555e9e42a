/** Members of earlier releases are upgraded and rolled back one by one while clients write. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { downgradeTo } from '../../support/cluster-version.ts';
import { currentFlags } from '../../support/etcd-flags.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdCommand, etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import { releasedQuorate, releaseCommit } from '../../support/released-quorate.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { Command } from '../../support/server-process.ts';
import { type ClusterMember, TestCluster, Writer } from '../../support/test-cluster.ts';

/** The leader checks every four seconds. */
const DECIDED = { timeout: 20_000 };
const LEADER_CHECK_MS = 9000;

/** A log that is compacted soon, so that a member that was down needs a snapshot. */
const SHORT_LOG = ['--snapshot-count=20', '--experimental-snapshot-catchup-entries=5'];

let cluster: TestCluster;
let writer: Writer;

withBundleForFile();

async function startCluster(quorate: Command, flags: readonly string[] = [], isTls = false): Promise<void> {
  const peerScheme = isTls ? 'https' : 'http';
  cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], flags, { quorate, peerScheme });
  writer = new Writer('load/', () => cluster.running.map(({ client }) => client)).start();
}

async function stopCluster(): Promise<void> {
  await writer?.stop();
  await cluster?.stop();
}

async function exchange(member: ClusterMember, command: Command): Promise<void> {
  await member.server.replaceWith(command);
  await cluster.leader();
}

async function rollBack({ server }: ClusterMember, command: Command): Promise<void> {
  await server.replaceWith(command, () => quorateOutput('to-etcd', '--data-dir', server.dataDir));
  await cluster.leader();
}

async function expectWrites(count: number): Promise<void> {
  const wanted = writer.acknowledged.length + count;
  await expect.poll(() => writer.acknowledged.length, DECIDED).toBeGreaterThan(wanted);
}

async function expectUnharmed(): Promise<void> {
  await expectWrites(20);
  expect(new Set(await cluster.hashes()).size).toBe(1);
}

async function expectNothingLost(): Promise<void> {
  for (const { client } of cluster.members) expect(await writer.missing(client)).toEqual([]);
}

/** Stops `receiver` until it needs a snapshot from `sender`. It must arrive in bbolt format, not as an image. */
async function sendSnapshot(sender: ClusterMember, receiver: ClusterMember): Promise<void> {
  await receiver.server.kill();
  // A leader keeps the entries that a follower lacks, so the sender compacts its log as a follower.
  const other = cluster.running.find((member) => member !== sender) as ClusterMember;
  await cluster.moveLeader(other);
  await expectWrites(50);
  const saved = (): string | undefined =>
    sender.server
      .logTail()
      .split('\n')
      .findLast((line) => line.includes('saved snapshot to disk'));
  const earlier = saved();
  await expect.poll(saved, DECIDED).not.toBe(earlier);
  await cluster.moveLeader(sender);
  await receiver.server.restart();
  await expect.poll(() => receiver.server.logTail(200), DECIDED).toContain('took over a snapshot from the leader');
  await expectUnharmed();
  const sent = sender.server
    .logTail(200)
    .match(/"image":\w+/g)
    ?.at(-1);
  expect(sent).toBe('"image":false');
}

describe.skipIf(lacks(releaseCommit('0.1.0')))('three members of 0.1.0', () => {
  let released: Command;

  beforeAll(async () => {
    released = await releasedQuorate('0.1.0');
    await startCluster(released);
  });
  afterAll(stopCluster);

  async function versions(): Promise<unknown[]> {
    return Promise.all(cluster.members.map(async ({ server }) => (await fetch(`${server.clientUrl}/version`)).json()));
  }

  test('keep cluster version 3.6 while only two are upgraded, so that one can be rolled back with `to-etcd` under writes', async () => {
    const old = { etcdserver: '3.6.12', etcdcluster: '3.6.0', storage: '3.6.0' };
    const young = { etcdserver: '3.7.4', etcdcluster: '3.6.0', storage: '3.6.0' };
    await expect.poll(versions, DECIDED).toEqual([old, old, old]);
    const [first, second] = cluster.members as [ClusterMember, ClusterMember];
    await exchange(first, quorateCommand());
    await exchange(second, quorateCommand());
    await sleep(LEADER_CHECK_MS);
    expect(await versions()).toEqual([young, young, old]);
    await expectUnharmed();
    await rollBack(first, released);
    expect(await versions()).toEqual([old, young, old]);
    await expectUnharmed();
  });

  test('reach cluster version 3.7 when all are upgraded, and lose no data', async () => {
    for (const member of cluster.members) await exchange(member, quorateCommand());
    const risen = { etcdserver: '3.7.4', etcdcluster: '3.7.0', storage: '3.7.0' };
    await expect.poll(versions, DECIDED).toEqual([risen, risen, risen]);
    await expectUnharmed();
    await expectNothingLost();
  });

  test('can be rolled back after a full upgrade only if the cluster is downgraded first', async () => {
    const [first] = cluster.members as [ClusterMember];
    await expect(rollBack(first, released)).rejects.toThrow(/server version is lower than .*3\.6\.12 < 3\.7/);
    await exchange(first, quorateCommand());
    await first.client.downgrade('ENABLE', '3.6');
    const lowered = { etcdserver: '3.7.4', etcdcluster: '3.6.0', storage: '3.6.0' };
    await expect.poll(versions, DECIDED).toEqual([lowered, lowered, lowered]);
    for (const member of cluster.members) {
      await rollBack(member, released);
      await expectUnharmed();
    }
    await expectNothingLost();
  });
});

describe.skipIf(lacks(releaseCommit('0.2.0')))('three members of 0.2.0', () => {
  const folder = new CertificateFolder();
  afterAll(() => folder.remove());
  afterEach(stopCluster);

  test.for([
    { peers: 'plain HTTP', isTls: false },
    { peers: 'mutual TLS', isTls: true },
  ])(
    'exchange snapshots with upgraded members, and are rolled back, over $peers',
    { timeout: 180_000 },
    async ({ isTls }) => {
      const authority = await folder.authority('peers');
      const tlsFlags = isTls ? authority.peerFlags(await authority.issue('member')) : [];
      const released = await releasedQuorate('0.2.0');
      await startCluster(released, [...SHORT_LOG, ...tlsFlags], isTls);
      const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
      // A database of mostly free pages would not be sent as an image in any format.
      for (let i = 0; i < 50; i++) await first.client.put({ key: `kept/${i}`, value: 'x'.repeat(100_000) });
      await exchange(first, quorateCommand());
      await sendSnapshot(first, second);
      await sendSnapshot(third, first);
      for (const member of [second, third]) await exchange(member, quorateCommand());
      await expectUnharmed();
      for (const member of cluster.members) {
        await rollBack(member, released);
        await expectUnharmed();
      }
      await expectNothingLost();
    },
  );
});

describe.skipIf(lacks(ETCD))('three members of the current version', () => {
  afterAll(stopCluster);

  test(
    'are downgraded and replaced by etcd in place under writes without loss, including one that had installed a Raft snapshot',
    { timeout: 180_000 },
    async () => {
      await startCluster(quorateCommand(), etcdIsAtLeast('3.6') ? currentFlags(SHORT_LOG) : SHORT_LOG);
      const [first, second] = cluster.members as [ClusterMember, ClusterMember];
      await downgradeTo(
        etcdSeries(),
        first.client,
        cluster.members.map(({ server }) => server.clientUrl),
      );
      await sendSnapshot(second, first);
      for (const member of cluster.members) {
        await rollBack(member, etcdCommand());
        expect((await member.client.status()).header.member_id).toBe(member.id);
        await expectUnharmed();
      }
      await expectNothingLost();
    },
  );
});
