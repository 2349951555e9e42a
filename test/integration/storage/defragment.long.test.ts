/** A defragmentation keeps the work in progress that the file records, and never installs a damaged copy. */
import { closeSync, openSync, readFileSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { readJournal } from '#adapters/storage/database/journal.ts';
import { PageView } from '#adapters/storage/lmdb/reader/page-view.ts';
import { pagesOfFile } from '#adapters/storage/lmdb/shared-pages.ts';
import { lacks } from '../../support/needs.ts';
import { PREVIOUS, releaseCommit, releasedQuorate } from '../../support/released-quorate.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

const PATIENT = { timeoutMs: 60_000 };
const COMPACTED = 'finished scheduled compaction';
/** Only the test's requests cause commits, and a compaction pauses for good after its first batch. */
const FLAGS = ['--backend-batch-interval=1h', '--compaction-batch-limit=100', '--compaction-sleep-interval=1h'];

const fileOf = ({ server }: ClusterMember): string => join(server.dataDir, 'member/snap', DATABASE_FILE);

function isCheckpointing(member: ClusterMember): boolean {
  const fd = openSync(fileOf(member), 'r');
  try {
    return readJournal(new PageView(pagesOfFile(fd))).older !== undefined;
  } finally {
    closeSync(fd);
  }
}

/** Half of the keys are new, and half replace those of the round before. Returns the revision. */
async function write({ client }: ClusterMember, round: number): Promise<bigint> {
  const value = Buffer.alloc(5000, `${round},`);
  const success = Array.from({ length: 120 }, (_, i) => ({ request_put: { key: `key/${60 * round + i}`, value } }));
  return (await client.txn({ success }, PATIENT)).header.revision;
}

test.skipIf(lacks(releaseCommit(PREVIOUS)))(
  'after a defragmentation amid a checkpoint and a compaction, a member agrees with its peer, also after a rollback',
  { timeout: 600_000 },
  async () => {
    const released = await releasedQuorate(PREVIOUS);
    const cluster = await TestCluster.start(['quorate', 'quorate'], FLAGS);
    onTestFinished(() => cluster.stop());
    const member = cluster.members[0]!;
    const { client, server } = member;
    let [round, revision] = [0, 0n];
    const writeAndCompare = async (): Promise<void> => {
      await until('the member serves', async () => (await client.range({ key: 'any' })).count === 0n);
      await write(member, round++);
      const [own, peers] = await cluster.hashes();
      expect(own).toBe(peers);
      // HashKV does not read the index.
      const all = { key: 'key/', range_end: 'key0', keys_only: true };
      const [ownKeys, peersKeys] = await Promise.all(cluster.members.map((each) => each.client.range(all, PATIENT)));
      expect(ownKeys!.kvs).toHaveLength(60 * (round + 1));
      expect(ownKeys!.kvs).toEqual(peersKeys!.kvs);
    };
    while (round < 300 && !isCheckpointing(member)) revision = await write(member, round++);
    await client.compact({ revision });
    await client.defragment(PATIENT);
    expect([isCheckpointing(member), server.logTail(1000).includes(COMPACTED)]).toEqual([true, false]);
    await writeAndCompare();

    await server.kill();
    await cluster.launch(member);
    await writeAndCompare();

    // The previous release gets a fresh copy, and completes the compaction in it.
    await client.defragment(PATIENT);
    await server.replaceWith(released);
    await writeAndCompare();
    await server.kill();
    await server.restart(['--compaction-sleep-interval=1ms', '--scrub-interval=1s']);
    for (const line of [COMPACTED, 'a scrub found no damage']) {
      await until(line, () => Promise.resolve(server.logTail(1000).includes(line)));
    }
    await writeAndCompare();
  },
);

test('a requested defragmentation keeps the file if the copy fails its verification', async () => {
  const cluster = await TestCluster.start(['quorate'], FLAGS);
  onTestFinished(() => cluster.stop());
  const member = cluster.members[0]!;
  await write(member, 7);
  await member.client.defragment(PATIENT);
  const path = fileOf(member);
  const { ino } = statSync(path);
  const fd = openSync(path, 'r+');
  writeSync(fd, '8', readFileSync(path).indexOf('7,7,7,7,'));
  closeSync(fd);
  await expect(member.client.defragment(PATIENT)).rejects.toThrow('the copy failed its verification');
  expect(statSync(path).ino).toBe(ino);
});
