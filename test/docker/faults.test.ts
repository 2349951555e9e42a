/** Three members in containers under load, which are partitioned, paused, killed and deleted. */
import { availableParallelism, loadavg } from 'node:os';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ContinuousLoad } from '../support/continuous-load.ts';
import { lacks } from '../support/needs.ts';
import type { RawClient } from '../support/raw-client.ts';
import { until } from '../support/until.ts';
import { under } from '../support/values.ts';
import { ContainerCluster, type ContainerMember } from './support/container-cluster.ts';
import { image, isLong, ENGINE } from './support/engine.ts';

const KEYS = 10_000;
const CYCLES = isLong ? 25 : 5;
/** The time within which a deleted member must serve again. */
const RECOVERY_MS = 5000;

describe.skipIf(lacks(ENGINE))('three members in containers', { timeout: isLong ? 1_200_000 : 180_000 }, () => {
  let cluster: ContainerCluster;
  let load: ContinuousLoad;

  beforeAll(async () => {
    cluster = await ContainerCluster.start(await image(), { size: 3, flags: ['--snapshot-count=5000'] });
    await cluster.leader();
    await fill(cluster.members[0]?.client);
    load = new ContinuousLoad(cluster.endpoints);
    await load.start();
  }, 600_000);

  afterAll(async () => {
    await cluster.stop();
  });

  test('keep accepting writes while the leader and then a follower are isolated; each refuses linearizable reads until it rejoins', async () => {
    const leader = await cluster.leader();
    for (const member of [leader, ...cluster.others(leader).slice(0, 1)]) {
      await member.isolate();
      const others = cluster.others(member);
      await cluster.leader(others);
      await writes(load, 20);
      await expect.poll(() => metricSum(others, 'etcd_server_is_leader'), { timeout: 30_000 }).toBe(1);
      // The partitioned member steps down, and serves no linearizable read.
      await expect.poll(() => member.metric('etcd_server_is_leader'), { timeout: 30_000 }).toBe(0);
      await expect(member.client.range({ key: 'a' }, { timeoutMs: 1000 })).rejects.toThrow();
      await member.rejoin();
      await cluster.leader();
      await untilServing(member);
    }
  });

  test('elect a new leader while the leader is paused, and the old leader follows when it resumes', async () => {
    const old = await cluster.leader();
    const others = cluster.others(old);
    const changes = await metricSum(others, 'etcd_server_leader_changes_seen_total');
    await old.pause();
    try {
      expect((await cluster.leader(others)).name).not.toBe(old.name);
      await writes(load, 20);
      expect(await metricSum(others, 'etcd_server_leader_changes_seen_total')).toBeGreaterThan(changes);
    } finally {
      await old.unpause();
    }
    await cluster.leader();
    await untilServing(old);
    await expect.poll(() => metricSum(cluster.members, 'etcd_server_is_leader'), { timeout: 30_000 }).toBe(1);
  });

  test('keep serving while each member, including the leader, is killed and restarted', async () => {
    for (const member of [await cluster.leader(), cluster.members[0], cluster.members[2]] as ContainerMember[]) {
      await member.kill();
      await cluster.leader(cluster.others(member));
      await writes(load, 10);
      await member.start();
      await untilServing(member);
      await expect.poll(() => member.isReady(), { timeout: 30_000 }).toBe(true);
    }
  });

  test(`serve all keys within ${RECOVERY_MS} ms (scaled by machine load) after a container is recreated on its volume, ${CYCLES} times`, async () => {
    const times: number[] = [];
    for (let i = 0; i < CYCLES; i++) {
      const member = cluster.members[i % 3] as ContainerMember;
      await member.remove();
      await writes(load, 10);
      await member.create();
      await untilServing(member);
      times.push(Date.now() - (await member.startedMs()));
      const { count } = await member.client.range({ ...under('filled/'), count_only: true, serializable: true });
      expect(count).toBe(BigInt(KEYS));
    }
    const share = loadFactor();
    console.log(`serving again after ${times.join(', ')} ms, with ${share.toFixed(1)} processes for each processor`);
    expect(Math.max(...times) / share).toBeLessThan(RECOVERY_MS);
  });

  test('recover after all are killed at once and restarted', async () => {
    await Promise.all(cluster.members.map((member) => member.kill()));
    await Promise.all(cluster.members.map((member) => member.start()));
    await cluster.leader();
    await Promise.all(cluster.members.map(untilServing));
    await writes(load, 20);
    await expect.poll(() => metricSum(cluster.members, 'etcd_server_has_leader'), { timeout: 30_000 }).toBe(3);
  });

  test('replicate all data to the replacement of a member that lost its volume', async () => {
    const member = cluster.others(await cluster.leader())[0] as ContainerMember;
    await cluster.replace(member);
    await untilServing(member);
    const { count } = await member.client.range({ ...under('filled/'), count_only: true, serializable: true });
    expect(count).toBe(BigInt(KEYS));
  });

  test('after all faults, have equal hashes and no lost write, stale read or missed watch event', async () => {
    await cluster.leader();
    const { violations, writes: written, reads, events, longestGapMs } = await load.stop();
    expect(violations).toEqual([]);
    expect(new Set(await cluster.hashes()).size).toBe(1);
    console.log(
      `${written} writes, ${reads} reads, ${events} events; longest time without a write: ${longestGapMs} ms`,
    );
  });
});

async function fill(client: RawClient | undefined): Promise<void> {
  for (let i = 0; i < KEYS; i += 100) {
    const puts = Array.from({ length: 100 }, (_, j) => ({
      request_put: { key: `filled/${String(i + j).padStart(6, '0')}`, value: 'x'.repeat(256) },
    }));
    await client?.txn({ success: puts });
  }
}

/** The slowdown from other runnable processes per CPU. It is 1 on an idle machine. */
function loadFactor(): number {
  return Math.max(1, (loadavg()[0] ?? 0) / availableParallelism());
}

/** Waits until `more` further writes are acknowledged. */
async function writes(load: ContinuousLoad, more: number): Promise<void> {
  const enough = load.writes + more;
  await until(`${more} more writes are acknowledged`, () => Promise.resolve(load.writes >= enough), 60_000);
}

/** Waits for a linearizable read, which shows that the member has a leader and has caught up. */
async function untilServing({ name, client }: ContainerMember): Promise<void> {
  await until(`${name} responds`, async () => {
    await client.range({ key: 'filled/000000' }, { timeoutMs: 1000 });
    return true;
  });
}

async function metricSum(members: readonly ContainerMember[], name: string): Promise<number> {
  const values = await Promise.all(members.map((member) => member.metric(name)));
  return values.reduce((sum, value) => sum + value, 0);
}
