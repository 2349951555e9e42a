/**
 * Controllers that elect a leader through three members in containers: there is one leader, it fails over, and there
 * are never two.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lacks } from '../support/needs.ts';
import { RawClient } from '../support/raw-client.ts';
import { until } from '../support/until.ts';
import { ContainerCluster, type ContainerMember } from './support/container-cluster.ts';
import { type Contender, ElectionContender, KUBERNETES_TIMES, LeaseContender } from './support/contender.ts';
import { image, isLong, ENGINE } from './support/engine.ts';
import { Holders } from './support/holders.ts';

/** The proportions of Kubernetes' defaults, which the long tests use. */
const TIMES = isLong ? KUBERNETES_TIMES : { leaseMs: 6000, renewDeadlineMs: 4000, retryMs: 800 };
const TTL_S = isLong ? 15 : 5;
/** The time limit for a failover after a graceful stop. */
const FAILOVER_MS = 15_000;
/** A margin on top of the lease for a busy machine, a Raft election and a contender's retry interval. */
const SLACK_MS = 20_000;

describe.skipIf(lacks(ENGINE))(
  'client leader election on three members in containers',
  { timeout: isLong ? 600_000 : 180_000 },
  () => {
    let cluster: ContainerCluster;

    beforeAll(async () => {
      cluster = await ContainerCluster.start(await image(), { size: 3 });
      await cluster.leader();
    }, 600_000);

    afterAll(async () => {
      await cluster.stop();
    });

    const byLease = (name: string, client: RawClient, holders: Holders): Contender =>
      new LeaseContender(name, client, '/registry/leases/kube-system/controller', TIMES, holders).start();
    const byElection = (name: string, client: RawClient, holders: Holders): Contender =>
      new ElectionContender(name, client, 'controller', TTL_S, holders).start();

    test.for([
      { kind: 'coordination Leases', start: byLease, leaseMs: TIMES.leaseMs },
      { kind: 'the election service', start: byElection, leaseMs: TTL_S * 1000 },
    ])(
      'with $kind fails over after a stop, a crash and a partition, and never has two leaders',
      async ({ start, leaseMs }) => {
        const contest = new Contest(cluster, start);
        try {
          await contest.newHolder(undefined, leaseMs + SLACK_MS);
          await sleep(2 * leaseMs);
          // On an overloaded machine, one renewal may be late.
          expect(contest.holders.terms.length).toBeLessThanOrEqual(2);

          const stopped = await contest.newHolder(undefined, leaseMs + SLACK_MS);
          await contest.contender(stopped).stop();
          const second = await contest.newHolder(stopped, FAILOVER_MS);

          contest.contender(second).kill();
          const third = await contest.newHolder(second, leaseMs + SLACK_MS);
          contest.restart(stopped);
          contest.restart(second);

          await splitBrain(contest, third, leaseMs);
          expect(contest.holders.violations).toEqual([]);
          console.log(
            contest.holders.terms.map(({ holder, fromMs }) => `${holder} from ${Math.round(fromMs)} ms`).join(', '),
          );
        } finally {
          contest.stop();
        }
      },
    );

    /** Makes the holder's member the Raft leader, and then partitions it together with the holder. */
    async function splitBrain(contest: Contest, holder: string, leaseMs: number): Promise<void> {
      const member = cluster.member(contest.memberOf(holder));
      const others = cluster.others(member);
      await moveLeader(cluster, member);
      await member.isolate();
      await contest.newHolder(holder, leaseMs + SLACK_MS);
      await cluster.leader(others);
      await expect.poll(() => leadersOf(cluster.members), { timeout: 30_000 }).toBe(1);
      await sleep(leaseMs);
      // The partitioned contender must never become the holder, however often it retries.
      const next = await contest.newHolder(holder, leaseMs + SLACK_MS);
      expect(contest.memberOf(next)).not.toBe(member.name);

      await member.rejoin();
      await cluster.leader();
      await until(
        'the member responds',
        async () => (await member.client.range({ key: 'any' }, { timeoutMs: 1000 })).count === 0n,
      );
      await sleep(leaseMs);
      await contest.newHolder(undefined, leaseMs + SLACK_MS);
      expect(new Set(await cluster.hashes()).size).toBe(1);
    }
  },
);

/** The number of members that report themselves as leader. */
async function leadersOf(members: readonly ContainerMember[]): Promise<number> {
  const each = await Promise.all(members.map((one) => one.metric('etcd_server_is_leader')));
  return each.reduce((sum, one) => sum + one, 0);
}

async function moveLeader(cluster: ContainerCluster, to: ContainerMember): Promise<void> {
  await until(`${to.name} leads`, async () => {
    const leader = await cluster.leader();
    if (leader !== to) await leader.client.moveLeader((await to.client.status()).header.member_id);
    return leader === to;
  });
}

/** Three contenders, each connected to a different member. */
class Contest {
  readonly holders = new Holders();
  readonly #start: (name: string, client: RawClient, holders: Holders) => Contender;
  readonly #contenders = new Map<string, Contender>();
  readonly #clients = new Map<string, RawClient>();

  constructor(cluster: ContainerCluster, start: (name: string, client: RawClient, holders: Holders) => Contender) {
    this.#start = start;
    for (const { name, endpoint } of cluster.members) {
      const client = new RawClient(endpoint);
      client.timeoutMs = 2000;
      this.#clients.set(this.#nameOn(name), client);
      this.restart(this.#nameOn(name));
    }
  }

  #nameOn(member: string): string {
    return `contender on ${member}`;
  }

  memberOf(contender: string): string {
    return contender.slice(this.#nameOn('').length);
  }

  contender(name: string): Contender {
    const contender = this.#contenders.get(name);
    if (contender === undefined) throw new Error(`no ${name}`);
    return contender;
  }

  /** Starts a new contender with the same name. */
  restart(name: string): void {
    const client = this.#clients.get(name);
    if (client === undefined) throw new Error(`no ${name}`);
    this.#contenders.set(name, this.#start(name, client, this.holders));
  }

  /** Waits for a holder other than `old`. */
  async newHolder(old: string | undefined, timeoutMs: number): Promise<string> {
    const isNew = (holder: string | undefined): boolean => holder !== undefined && holder !== old;
    await until(`a holder other than ${old}`, () => Promise.resolve(isNew(this.holders.holder)), timeoutMs);
    return this.holders.holder ?? '';
  }

  stop(): void {
    for (const contender of this.#contenders.values()) contender.kill();
    for (const client of this.#clients.values()) client.close();
  }
}
