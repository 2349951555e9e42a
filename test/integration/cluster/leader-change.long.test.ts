/** Clients of the followers write, read and renew a lease while the leader is lost. None of their requests fails. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

const WRITERS_PER_MEMBER = 10;
const LEASE_SECONDS = 10;
/** How long a request may outlast the election. A request that waits for its timeout takes 7 s. */
const AFTER_ELECTION_MS = 4000;

describe('no client request through a follower fails when', () => {
  withBundleForFile();

  it.for([
    ['quorate', 'SIGKILL'],
    ['quorate', 'SIGSTOP'],
    ['quorate', 'SIGTERM'],
    ['etcd', 'SIGSTOP'],
    ['etcd', 'SIGTERM'],
  ] as const)('the %s leader receives %s', async ([kind, signal], { skip }) => {
    skip(kind === 'etcd' && lacks(ETCD));
    const cluster = await TestCluster.start([kind, 'quorate', 'quorate']);
    onTestFinished(() => cluster.stop());
    const [leader, ...followers] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await cluster.moveLeader(leader);
    const load = new Load();
    for (const { client, name } of followers) await load.add(client, name);
    await sleep(300);

    const startMs = performance.now();
    leader.server.signal(signal);
    onTestFinished(() => leader.server.signal('SIGKILL'));
    await until('a new leader', async () => ![0n, leader.id].includes((await followers[0].client.status()).leader));
    const electionMs = performance.now() - startMs;
    expect(await load.stop()).toEqual([]);
    expect(load.slowestMs).toBeLessThan(electionMs + AFTER_ELECTION_MS);

    if (signal === 'SIGSTOP') {
      // The old leader now receives the first attempts. It must neither relay them nor panic.
      leader.server.signal('SIGCONT');
      await cluster.leader();
      await leader.client.put({ key: 'resumed', value: '' });
    }
    for (const [key, puts] of load.puts) {
      expect(Number((await followers[0].client.range({ key })).kvs[0]?.version), key).toBe(puts);
    }
  });
});

class Load {
  /** Acknowledged puts, by key. */
  readonly puts = new Map<string, number>();
  slowestMs = 0;
  readonly #loops: Promise<unknown>[] = [];
  readonly #errors: unknown[] = [];
  #isStopped = false;

  async add(client: RawClient, prefix: string): Promise<void> {
    for (let writer = 0; writer < WRITERS_PER_MEMBER; writer++) {
      const key = `${prefix}/${writer}`;
      this.#repeat(async () => {
        await client.put({ key, value: '' });
        this.puts.set(key, (this.puts.get(key) ?? 0) + 1);
      });
    }
    this.#repeat(async () => {
      const key = `${prefix}/0`;
      const acknowledged = this.puts.get(key) ?? 0;
      expect(Number((await client.range({ key })).kvs[0]?.version ?? 0)).toBeGreaterThanOrEqual(acknowledged);
    });
    const { ID } = await client.leaseGrant({ TTL: LEASE_SECONDS });
    const stream = client.leaseKeepAlive();
    this.#repeat(async () => {
      stream.send({ ID });
      expect(Number((await stream.next()).TTL)).toBe(LEASE_SECONDS);
    });
  }

  /** Waits for the pending requests, and resolves with all errors. */
  async stop(): Promise<unknown[]> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    return this.#errors;
  }

  #repeat(request: () => Promise<void>): void {
    const loop = async (): Promise<void> => {
      while (!this.#isStopped) {
        const startMs = performance.now();
        await request();
        this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
      }
    };
    this.#loops.push(loop().catch((error: unknown) => this.#errors.push(error)));
  }
}
