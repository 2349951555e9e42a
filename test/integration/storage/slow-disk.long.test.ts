/** One of three disks takes 500 ms per sync. The clients of its member do not wait for it, and the backup is complete. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { sample } from '../../support/metrics.ts';
import { lacks } from '../../support/needs.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { BackupDestination, hashOfDirectory } from '../backup/backup-destination.ts';
import { examine } from '../doctor/support.ts';

/** Each client sends one request per period, or fewer if the machine is too busy. */
const WRITERS = 100;
const READERS = 5;
const PERIOD_MS = 100;
const LOAD_SECONDS = 3;
const HALF_SYNC_MS = 250;

describe.skipIf(lacks(faultyDisksUnavailable))(
  "with 500 ms syncs on one of three members, its clients' median latency stays low and it reports the slow disk",
  () => {
    withBundleForFile();

    it.each(['leader', 'follower'])(
      'on the %s, at up to 1,000 writes per second',
      { timeout: 90_000 },
      async (role) => {
        const [disks, backup] = [new FaultyDisks(), await BackupDestination.make()];
        onTestFinished(() => disks.remove());
        onTestFinished(() => backup.remove());
        const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], [`--backup-to=${backup.url}`], {
          quorate: disks.command,
          prepare: ({ name }) => Promise.resolve(disks.dataDir(name)),
        });
        onTestFinished(() => cluster.stop());
        const slow = role === 'leader' ? await cluster.leader() : ((await cluster.followers())[0] as ClusterMember);
        const { client } = slow;
        await backup.untilHolds((await client.put({ key: 'before', value: '' })).header.revision);
        const { raftTerm } = await client.status();

        const healthyMs = await measure(client, `healthy ${role}`);
        disks.inject(slow.name, 'slow');
        expect(await measure(client, `slow ${role}`)).toBeLessThan(2 * healthyMs + HALF_SYNC_MS);
        await until('the member reports its disk', async () => {
          await client.put({ key: 'after', value: '' });
          return (await reportsSlowDisk(slow)) === 1;
        });
        expect(slow.server.logTail(Infinity)).toContain('disk is much slower than its peers');
        expect(await Promise.all(cluster.members.filter((other) => other !== slow).map(reportsSlowDisk))).toEqual([
          0, 0,
        ]);
        expect((await examine(slow.server)).disk).toContain(`warning [${slow.name}] syncs much slower than its peers`);
        expect((await client.status()).raftTerm).toBe(raftTerm);

        const { revision } = (await client.put({ key: 'last', value: '' })).header;
        await backup.untilHolds(revision);
        const { hash } = await hashOfDirectory(await backup.restore('--exact'));
        expect(await cluster.hashes()).toEqual([hash, hash, hash]);
      },
    );
  },
);

function reportsSlowDisk({ server }: ClusterMember): Promise<number> {
  return sample(server.endpoint, 'quorate_disk_slower_than_peers');
}

/** Returns the median latency of puts or of linearizable reads, whichever is higher. */
async function measure(client: RawClient, label: string): Promise<number> {
  const [puts, ranges] = await Promise.all([
    latenciesMs(WRITERS, (writer) => client.put({ key: `k/${writer}`, value: 'v'.repeat(256) })),
    latenciesMs(READERS, () => client.range({ key: 'before' })),
  ]);
  const rate = Math.round(puts.length / LOAD_SECONDS);
  console.info(`${label}: ${rate} puts/s, median ${quantile(puts, 0.5)} ms, p99 ${quantile(puts, 0.99)} ms`);
  return Math.max(quantile(puts, 0.5), quantile(ranges, 0.5));
}

async function latenciesMs(clients: number, request: (client: number) => Promise<unknown>): Promise<number[]> {
  const latencies: number[] = [];
  const endMs = performance.now() + 1000 * LOAD_SECONDS;
  const run = async (client: number): Promise<void> => {
    let dueMs = performance.now() + (client * PERIOD_MS) / clients;
    for (; Math.max(dueMs, performance.now()) < endMs; dueMs += PERIOD_MS) {
      await sleep(Math.max(0, dueMs - performance.now()));
      const startMs = performance.now();
      await request(client);
      latencies.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, client) => run(client)));
  return latencies;
}

function quantile(values: readonly number[], share: number): number {
  return Math.round(values.toSorted((a, b) => a - b)[Math.floor(share * values.length)] as number);
}
