/** Members are replaced by etcd one by one while clients write. */
import { afterAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { downgradeTo } from '../../support/cluster-version.ts';
import { currentFlags } from '../../support/etcd-flags.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdCommand, etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import type { Command } from '../../support/server-process.ts';
import { type ClusterMember, TestCluster, Writer } from '../../support/test-cluster.ts';

/** The leader checks every four seconds. */
const DECIDED = { timeout: 20_000 };

/** A log that is compacted soon, so that a member that was down needs a snapshot. */
const SHORT_LOG = ['--snapshot-count=20', '--experimental-snapshot-catchup-entries=5'];

let cluster: TestCluster;
let writer: Writer;

withBundleForFile();

async function startCluster(flags: readonly string[]): Promise<void> {
  cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], flags, { quorate: quorateCommand() });
  writer = new Writer('load/', () => cluster.running.map(({ client }) => client)).start();
}

async function stopCluster(): Promise<void> {
  await writer?.stop();
  await cluster?.stop();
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

describe.skipIf(lacks(ETCD))('three members', () => {
  afterAll(stopCluster);

  test(
    'are downgraded and replaced by etcd in place under writes without loss, including one that had installed a Raft snapshot',
    { timeout: 180_000 },
    async () => {
      await startCluster(etcdIsAtLeast('3.6') ? currentFlags(SHORT_LOG) : SHORT_LOG);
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
