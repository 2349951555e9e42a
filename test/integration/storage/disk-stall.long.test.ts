/**
 * Real processes on disks that hang, are slow or are full. The leader's freeze lasts as long as its checks take;
 * `FREEZE_SECONDS=60 npm test -- test/integration/storage/disk-stall` holds it for a minute.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, it, type ExpectStatic, type TestContext } from 'vitest';
import { PEERS_CODEC } from '#member/bootstrap/repair/known-peers.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { http, type HttpResponse } from '../../support/http.ts';
import { sample, sampleSum, scrape } from '../../support/metrics.ts';
import { lacks } from '../../support/needs.ts';
import { promqlUse } from '../../support/promql.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { TestCluster, Writer, type ClusterMember } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { openWatch } from '../../support/watch-helpers.ts';
import { BackupDestination } from '../backup/backup-destination.ts';

const FREEZE_MS = 1000 * Number(process.env['FREEZE_SECONDS'] ?? 0);
/** A failover takes about 3 s. The rest allows for a busy machine. */
const FAILOVER_MS = 15_000;
/** Longer than the stall timeout and a leadership transfer. */
const OBSERVE_MS = 5000;
const IDLE_MS = 7000;
const LEASE_SECONDS = 3;
const STALLED = { code: 14, message: 'etcdserver: the disk of this member is stalled, use another endpoint' };
const RULES = new URL('../../../deploy/prometheus/quorate-rules.yaml', import.meta.url);

describe.skipIf(lacks(faultyDisksUnavailable))('disk faults', () => {
  withBundleForFile();

  it(
    'when the leader’s disk hangs, another member leads, leases renew and expire, and the backup continues',
    { timeout: 90_000 + FREEZE_MS },
    async (context) => {
      const { expect } = context;
      const backup = await BackupDestination.make();
      context.onTestFinished(() => backup.remove());
      const { cluster, disks } = await start(context, 3, [`--backup-to=${backup.url}`]);
      const frozen = await cluster.leader();
      const healthy = await cluster.followers();
      const { client } = healthy[0] as ClusterMember;
      const writers = ['a/', 'b/', 'c/', 'd/'].map((prefix) => write(context, prefix, healthy));
      const leases = await Promise.all(cluster.members.map((member) => keepAlive(context, member.client)));
      const { stream } = await openWatch(frozen.client, { key: 'unwritten' });
      await backup.untilHolds((await client.put({ key: 'before', value: '' })).header.revision);

      const thaw = disks.inject(frozen.name, 'hung');
      const frozenMs = performance.now();
      const pendingPut = frozen.client.put({ key: 'pending', value: '' }).catch((error: unknown) => error);
      await until('another leader', async () => ![0n, frozen.id].includes((await client.status()).leader));
      const failoverMs = performance.now() - frozenMs;
      expect(failoverMs).toBeLessThan(FAILOVER_MS);
      const { raftTerm } = await client.status();
      // The followers have committed it.
      expect(await pendingPut).toHaveProperty('header.revision');
      expect(await stream.end()).toMatchObject(STALLED);
      await expectStalled(expect, frozen, 'wal');

      const { ID: lease } = await client.leaseGrant({ TTL: 4 });
      await client.put({ key: 'lock', value: '', lease });
      await until('an abandoned lease expires', async () => (await client.range({ key: 'lock' })).kvs.length === 0);
      do {
        await backup.untilHolds((await client.put({ key: 'during', value: '' })).header.revision);
        expect(await probe(frozen, '/livez')).toBe(200);
      } while (performance.now() - frozenMs < FREEZE_MS);
      const frozenSeconds = (performance.now() - frozenMs) / 1000;

      thaw();
      await expectRecovery(expect, frozen);
      for (const writer of writers) await writer.stop();
      for (const writer of writers) expect(await writer.missing(frozen.client)).toEqual([]);
      for (const stop of leases) expect(await stop()).toBeUndefined();
      expect(new Set(await cluster.hashes()).size).toBe(1);
      expect((await client.status()).raftTerm).toBe(raftTerm);
      const writes = writers.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0);
      console.info(
        `frozen for ${frozenSeconds.toFixed(0)} s: new leader after ${failoverMs.toFixed(0)} ms, ${writes} writes`,
      );
    },
  );

  it('when the leader’s database and a follower’s WAL hang in a five-member cluster, a healthy member leads', async (context) => {
    const { cluster, disks } = await start(context, 5);
    const leader = await cluster.leader();
    const [follower, ...healthy] = (await cluster.followers()) as [ClusterMember, ...ClusterMember[]];
    const writer = write(context, 'k/', healthy);
    const thaws = [disks.inject(leader.name, 'database'), disks.inject(follower.name, 'wal')];
    await until('another leader', async () => (await cluster.leader()) !== leader);
    context.expect(healthy).toContain(await cluster.leader());
    await expectStalled(context.expect, leader, 'database');
    await expectStalled(context.expect, follower, 'wal');
    for (const thaw of thaws) thaw();
    for (const member of [leader, follower]) {
      await expectRecovery(context.expect, member);
      context.expect(await writer.missing(member.client)).toEqual([]);
    }
  });

  it.concurrent(
    'when a follower’s and a learner’s disks hang, both refuse requests, a lock waiter gets 503, and SIGTERM stops the learner',
    async (context) => {
      const { expect } = context;
      const { cluster, disks } = await start(context, 3, ['--strict-reconfig-check=false']);
      const leader = await cluster.leader();
      const [follower] = (await cluster.followers()) as [ClusterMember];
      const peerUrl = await cluster.newPeerUrl();
      const added = await gateway(leader, 'cluster/member/add', { peerURLs: [peerUrl], isLearner: true });
      expect(added.status).toBe(200);
      const learner = await cluster.join('quorate', peerUrl, disks.dataDir);
      await untilMarkersWritten(cluster);
      const { raftTerm } = await leader.client.status();
      const waiters = async (): Promise<number> =>
        (await leader.client.range({ key: 'l/', range_end: 'l0' })).kvs.length;
      const lock = { name: btoa('l') };
      await gateway(leader, 'lock/lock', lock);
      const waiting = gateway(follower, 'lock/lock', lock);
      await until('a second client waits for the lock', async () => (await waiters()) === 2);
      write(context, 'k/', [leader]);
      const thaw = disks.inject(follower.name, 'hung');
      disks.inject(learner.name, 'hung');
      const proposing = gateway(follower, 'lock/lock', { name: btoa('other') });
      // The other voters commit the free lock before the stall is detected.
      expect([(await waiting).status, (await proposing).status]).toEqual([503, 200]);
      await expectStalled(expect, follower, 'wal');
      await until('the learner notices', async () => (await stalls(learner)) === 1);
      await expect(learner.client.range({ key: 'k', serializable: true })).rejects.toMatchObject(STALLED);
      learner.server.signal('SIGTERM');
      await learner.server.exited();
      thaw();
      await expectRecovery(expect, follower);
      // The client may have taken its place in the queue again through another member.
      expect(await waiters()).toBe(2);
      expect((await leader.client.status()).raftTerm).toBe(raftTerm);
    },
  );

  it.concurrent(
    'when the disk of a one-member cluster hangs, /readyz fails, reads succeed, and a put and a watch wait until it recovers',
    async (context) => {
      const { expect } = context;
      const { cluster, disks } = await start(context, 1);
      const member = await cluster.leader();
      const { stream } = await openWatch(member.client, { key: 'k' });
      // The first write after an idle time must not make a blocking call either.
      await sleep(IDLE_MS);
      const thaw = disks.inject(member.name, 'hung');
      const put = member.client.put({ key: 'k', value: 'v' }, { timeoutMs: 20_000 });
      await until('not ready', async () => (await probe(member, '/readyz')) === 503);
      expect(await probe(member, '/livez')).toBe(200);
      expect((await member.client.range({ key: 'k' })).kvs).toEqual([]);
      thaw();
      await put;
      expect((await stream.next()).events).toHaveLength(1);
      await expectRecovery(expect, member);
    },
  );

  it.concurrent('when every member’s disk hangs, the leader does not change', async (context) => {
    const { cluster, disks } = await start(context, 3);
    const leader = await cluster.leader();
    const { raftTerm } = await leader.client.status();
    write(context, 'k/', [leader]);
    const thaws = cluster.members.map(({ name }) => disks.inject(name, 'hung'));
    const pendingPut = leader.client.put({ key: 'pending', value: '' }).catch((error: unknown) => error);
    const pendingLock = gateway(leader, 'lock/lock', { name: btoa('l') });
    await sleep(OBSERVE_MS);
    // It may yet be committed, so it must not look refused.
    context
      .expect(await pendingPut)
      .toMatchObject({ code: STALLED.code, message: context.expect.stringContaining('request timed out') });
    context.expect((await pendingLock).status).toBe(503);
    await expectStalled(context.expect, leader, 'wal');
    for (const thaw of thaws) thaw();
    for (const member of cluster.members) await expectRecovery(context.expect, member);
    context.expect(await leader.client.status()).toMatchObject({ leader: leader.id, raftTerm });
  });

  it.concurrent('500 ms per sync on every member is not reported as a stall', async (context) => {
    const { cluster, disks } = await start(context, 3);
    const { client } = await cluster.leader();
    const { raftTerm } = await client.status();
    for (const { name } of cluster.members) disks.inject(name, 'slow');
    for (const endMs = performance.now() + OBSERVE_MS; performance.now() < endMs;) {
      const startMs = performance.now();
      await client.put({ key: 'k', value: 'v' });
      context.expect(performance.now() - startMs).toBeGreaterThan(400);
    }
    for (const member of cluster.members) context.expect(await stalls(member)).toBe(0);
    context.expect((await client.status()).raftTerm).toBe(raftTerm);
  });

  it.concurrent('a full disk is not reported as a stall', async (context) => {
    const { cluster, disks } = await start(context, 1, ['--auto-disarm=true']);
    const member = await cluster.leader();
    await member.client.put({ key: 'k', value: 'in the next commit' });
    const free = disks.inject(member.name, 'full');
    write(context, 'k/', [member]);
    await sleep(OBSERVE_MS);
    await until('the report', () => member.server.logTail().includes('no space left for the WAL'));
    context.expect(await stalls(member)).toBe(0);
    free();
    await until('a put succeeds', () => member.client.put({ key: 'k', value: 'v' }).then(Boolean, () => false));
  });
});

async function start(
  context: TestContext,
  members: number,
  flags: readonly string[] = [],
): Promise<{ cluster: TestCluster; disks: FaultyDisks }> {
  const disks = new FaultyDisks();
  context.onTestFinished(() => disks.remove());
  const cluster = await TestCluster.start(
    Array.from({ length: members }, () => 'quorate' as const),
    flags,
    {
      quorate: disks.command,
      prepare: ({ name }) => Promise.resolve(disks.dataDir(name)),
      readyTimeoutMs: 60_000,
    },
  );
  context.onTestFinished(() => cluster.stop());
  if (members > 1) await untilMarkersWritten(cluster);
  return { cluster, disks };
}

/** Soon after a start or a membership change, the main thread writes these files. A hung disk would block it. */
async function untilMarkersWritten({ members }: TestCluster): Promise<void> {
  for (const { name, server, client } of members) {
    const read = (file: string): string => readFileSync(join(server.dataDir, 'member', file), 'utf8');
    const knownPeers = (): number | undefined => PEERS_CODEC.decode(read('peers'), '')?.members.length;
    await until(`the markers of ${name}`, () => read('agreement') !== '' && knownPeers() === members.length);
    // A response shows that the sync after the rename has ended too.
    await client.status();
  }
}

function write(context: TestContext, prefix: string, members: readonly ClusterMember[]): Writer {
  const writer = new Writer(prefix, () => members.map(({ client }) => client)).start();
  context.onTestFinished(async () => {
    await writer.stop();
  });
  return writer;
}

/**
 * Grants a lease and renews it on one stream. The returned function stops the renewals, and resolves with any failure.
 */
async function keepAlive(context: TestContext, client: RawClient): Promise<() => Promise<unknown>> {
  const { ID } = await client.leaseGrant({ TTL: LEASE_SECONDS });
  const stream = client.leaseKeepAlive();
  const stopping = new AbortController();
  const renew = async (): Promise<void> => {
    do {
      await sleep((1000 * LEASE_SECONDS) / 3);
      stream.send({ ID });
      if (Number((await stream.next()).TTL) <= 0) throw new Error(`lease ${ID} expired`);
    } while (!stopping.signal.aborted);
  };
  const ended = renew().catch((error: unknown) => error);
  context.onTestFinished(() => stopping.abort());
  return () => {
    stopping.abort();
    return ended;
  };
}

function gateway({ server }: ClusterMember, path: string, request: object): Promise<HttpResponse> {
  return http(`${server.clientUrl}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
}

async function probe({ server }: ClusterMember, path: string): Promise<number> {
  return (await http(`${server.clientUrl}${path}`)).status;
}

function stalls({ server }: ClusterMember): Promise<number> {
  return sample(server.endpoint, 'quorate_disk_stalls_total');
}

async function expectStalled(expect: ExpectStatic, member: ClusterMember, writes: string): Promise<void> {
  const { server, client } = member;
  await until('a stall', async () => (await sample(server.endpoint, 'quorate_disk_stalled', { writes })) === 1);
  const paths = ['/readyz', '/health', '/livez', '/health?serializable=true'];
  expect(await Promise.all(paths.map((path) => probe(member, path)))).toEqual([503, 503, 200, 200]);
  await expect(client.put({ key: 'refused', value: '' })).rejects.toMatchObject(STALLED);
  await expect(client.range({ key: 'k', serializable: true })).rejects.toMatchObject(STALLED);
  expect((await client.status()).errors).toContain(STALLED.message);
  expect(server.logTail(Infinity)).toContain('disk stalled');
  // usage.long.test.ts checks the rules for prefixes. The backup's metrics exist only with --backup-to.
  const expressions = [...readFileSync(RULES, 'utf8').matchAll(/expr: (?!\||.*quorate_(?:prefix|backup))(.+)/g)].map(
    ([, text]) => text ?? '',
  );
  const metrics = expressions.flatMap((text) => promqlUse(text).selectors.map(({ metric }) => metric));
  expect(metrics).toContain('quorate_disk_stalled');
  expect([...(await scrape(server.endpoint)).keys()]).toEqual(expect.arrayContaining(metrics));
}

async function expectRecovery(expect: ExpectStatic, member: ClusterMember): Promise<void> {
  await until('ready', async () => (await probe(member, '/readyz')) === 200);
  expect(await sampleSum(member.server.endpoint, 'quorate_disk_stalled')).toBe(0);
  await member.client.put({ key: 'recovered', value: '' });
}
