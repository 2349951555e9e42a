/** Partitioned leaders and failover times, with real processes behind controllable links. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import type { ServerKind } from '../support/server-process.ts';
import { targetKinds } from '../support/target.ts';
import { tempDir } from '../support/temp-dir.ts';
import { text } from '../support/values.ts';
import { agreedLedger, expectHealthy } from './final-checks.ts';
import { FaultCluster, type Member } from './cluster.ts';
import { others } from './faults/fault.ts';
import { measureFailover, median, formatFailovers } from './failover.ts';
import { History } from './history.ts';
import type { LinkCondition, Network } from '../support/network/network.ts';
import { OpenNetwork } from '../support/network/open-network.ts';
import { ProxyNetwork } from './network/proxy-network.ts';

const ELECTION_MS = 1000;
const FAILOVER_MS = 500;
/** A margin for a busy machine. */
const TIMEOUT_FACTOR = 4;
const KILLS = 3;

withBundleForFile();

function start(kind: ServerKind, network: Network, directory: string): Promise<FaultCluster> {
  return new FaultCluster({ kind, members: 3, network, heartbeatMs: 100, electionMs: ELECTION_MS, directory }).start();
}

const KINDS = targetKinds();

describe.each(KINDS)('a partitioned leader [%s]', { timeout: 90_000 }, (kind) => {
  let cluster: FaultCluster;
  let rest: Member[];
  const directory = tempDir('quorate-scenarios-', afterAll);

  beforeAll(async () => {
    cluster = await start(kind, new ProxyNetwork(new SeededRandom(1)), directory);
  });

  afterEach(() => cluster.heal());

  afterAll(async () => {
    await cluster?.stop();
  });

  /** Blocks both directions, without closing existing connections. */
  function cutOff(member: Member, how: LinkCondition): void {
    rest = others(cluster, member);
    cluster.link([member], rest, how);
    cluster.link(rest, [member], how);
  }

  async function newLeader(): Promise<Member> {
    for (;;) {
      const responses = await Promise.all(
        rest.map(({ client }) => client.status({ timeoutMs: 1000 }).catch(() => undefined)),
      );
      const found = rest.find(({ id }) => responses.every((response) => response?.leader === id));
      if (found !== undefined) return found;
      await sleep(20);
    }
  }

  async function converged(): Promise<void> {
    cluster.heal();
    await cluster.leader();
    const history = new History();
    await expectHealthy(cluster, history, 30_000);
    await agreedLedger(cluster, history);
  }

  test('fails writes and linearizable reads but serves serializable reads, while the majority accepts writes; all converge after healing', async () => {
    await cluster.members[0]?.client.put({ key: 'before', value: 'x' });
    const leader = await cluster.leader();
    cutOff(leader, { blocked: 'hold' });
    const options = { timeoutMs: 4000 };
    const onMinority = Promise.allSettled([
      leader.client.put({ key: 'minority', value: 'x' }, options),
      leader.client.range({ key: 'before' }, options),
      leader.client.txn({ success: [{ request_put: { key: 'minority txn', value: 'x' } }] }, options),
      leader.client.leaseGrant({ TTL: 5 }, options),
    ]);
    const successor = await newLeader();
    await successor.client.put({ key: 'majority', value: 'x' });
    const local = await leader.client.range({ key: 'before', serializable: true });
    expect(local.kvs.map(({ value }) => text(value))).toEqual(['x']);
    expect((await leader.client.range({ key: 'majority', serializable: true })).kvs).toEqual([]);
    expect((await onMinority).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected', 'rejected']);
    await converged();
    for (const { client } of cluster.members) {
      expect((await client.range({ key: 'majority' })).kvs).toHaveLength(1);
      expect((await client.range({ key: 'minority' })).kvs).toEqual([]);
    }
  });

  test('that was also paused serves no stale read and (except on etcd) renews no lease that its successor revoked', async () => {
    const old = await cluster.leader();
    const { ID } = await old.client.leaseGrant({ TTL: 10 });
    await old.client.put({ key: 'stale', value: 'old' });
    const stream = old.client.leaseKeepAlive();
    stream.send({ ID });
    expect((await stream.next()).TTL).toBe(10n);
    cluster.pause(old);
    cutOff(old, { blocked: 'drop' });
    const successor = await newLeader();
    await successor.client.put({ key: 'stale', value: 'new' });
    await successor.client.leaseRevoke(ID);
    stream.send({ ID });
    const read = old.client.range({ key: 'stale' }, { timeoutMs: 1500 }).then(
      ({ kvs }) => kvs.map(({ value }) => text(value)),
      () => 'refused',
    );
    cluster.resume(old);
    const renewed = await stream.next(1500).then(
      ({ TTL }) => TTL,
      () => 'refused',
    );
    stream.cancel();
    expect(await read).toBe('refused');
    // etcd 3.5 renews a lease without confirming its leadership, so the client may believe that a revoked lease is
    // alive.
    expect(renewed).toBeOneOf(kind === 'etcd' ? [10n, 'refused'] : ['refused']);
    await converged();
  });

  test('is replaced even if only its incoming or only its outgoing links are blocked', async () => {
    for (const isDeaf of [false, true]) {
      const old = await cluster.leader();
      rest = others(cluster, old);
      if (isDeaf) cluster.link(rest, [old], { blocked: 'drop' });
      else cluster.link([old], rest, { blocked: 'drop' });
      const successor = await newLeader();
      await successor.client.put({ key: 'one way', value: String(isDeaf) });
      await expect(old.client.range({ key: 'one way' }, { timeoutMs: 1000 })).rejects.toThrow();
      cluster.heal();
      await cluster.leader();
    }
    await converged();
  });
});

describe('leader failover', { timeout: 90_000 }, () => {
  let cluster: FaultCluster;
  const directory = tempDir('quorate-scenarios-', afterAll);

  beforeAll(async () => {
    cluster = await start('quorate', new OpenNetwork(), directory);
  });

  afterAll(async () => {
    await cluster?.stop();
  });

  test('after SIGTERM of the leader, the median write outage is below 2 s (the 500 ms goal with a 4x margin), and no later write fails', async () => {
    const failovers = [];
    for (let i = 0; i < KILLS; i++) failovers.push(await measureFailover(cluster, 'SIGTERM'));
    console.info(`SIGTERM of the leader: ${formatFailovers(failovers)}`);
    expect(median(failovers.map(({ gapMs }) => gapMs))).toBeLessThan(FAILOVER_MS * TIMEOUT_FACTOR);
    expect(median(failovers.map(({ lastFailureMs }) => lastFailureMs ?? 0))).toBeLessThan(FAILOVER_MS * TIMEOUT_FACTOR);
  });

  test('after SIGKILL of the leader, the median write outage is below 4 s (two election timeouts with a 2x margin)', async () => {
    const failovers = [];
    for (let i = 0; i < KILLS; i++) failovers.push(await measureFailover(cluster, 'SIGKILL'));
    console.info(`SIGKILL of the leader: ${formatFailovers(failovers)}`);
    expect(median(failovers.map(({ gapMs }) => gapMs))).toBeLessThan(2 * ELECTION_MS * (TIMEOUT_FACTOR / 2));
  });
});
