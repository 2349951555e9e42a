/**
 * Ordinary clients, at a large scale or over a bad link, on three members with mutual TLS that are 40 ms apart. Each
 * scenario runs on etcd and on quorate with the same expectations: quorate must serve every client that etcd serves.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { LockResponse } from '../support/api-messages.ts';
import { AuthClient } from '../support/auth-client.ts';
import type { LinkOptions } from '../support/network/link.ts';
import { lacks, LINUX } from '../support/needs.ts';
import { targetKinds } from '../support/target.ts';
import { until } from '../support/until.ts';
import { text, under } from '../support/values.ts';
import { openWatch, takeEvents } from '../support/watch-helpers.ts';
import { WAIT_MS, ProductionCluster } from './cluster.ts';
import { holdLeases } from './lease-holder.ts';
import { all, burst, fill, grantLeases, windowed } from './load.ts';

const MB = 1_000_000;

function describeClusters(
  name: string,
  link: LinkOptions,
  flags: string[],
  body: (cluster: () => ProductionCluster, kind: string) => void,
): void {
  for (const kind of targetKinds()) {
    describe.skipIf(lacks(LINUX))(`${name} [${kind}]`, () => {
      let cluster: ProductionCluster | undefined;
      beforeAll(async () => {
        cluster = await ProductionCluster.start([kind, kind, kind], link, flags);
      });
      afterEach(() => cluster?.closeClients());
      afterAll(() => cluster?.stop());
      body(() => cluster!, kind);
    });
  }
}

describeClusters('members 40 ms apart', { roundTripMs: 40 }, ['--bcrypt-cost=4'], (cluster, kind) => {
  const atFollower = async () => cluster().connect(await cluster().follower());
  const overLink = async (link: LinkOptions) => cluster().connectOver(await cluster().follower(), link);
  const countOf = async (prefix: string) =>
    Number((await (await cluster().leader()).client.range({ ...under(prefix), count_only: true })).count);

  beforeAll(async () => fill((await cluster().leader()).client, 'pods/', 2000, 10_000));

  describe('leases', () => {
    it('one stream keeps 1,000 leases alive at the leader', async () => {
      const client = cluster().connect(await cluster().leader());
      expect(await holdLeases([client], 1000, 6, () => sleep(7000))).toEqual({ alive: 1000, gone: 0, errors: [] });
    });

    it('100 connections keep 800 leases alive at a follower', async () => {
      const clients = await all(100, atFollower);
      expect(await holdLeases(clients, 800, 6, () => sleep(7000))).toEqual({ alive: 800, gone: 0, errors: [] });
    });

    it('a follower serves the TimeToLive of 2,000 leases, 200 at a time, within 10 s', async () => {
      const client = await atFollower();
      const ids = await grantLeases(client, 2000, 3600);
      const startMs = performance.now();
      await windowed(ids.length, 200, async (at) => {
        expect((await client.leaseTimeToLive({ ID: ids[at]! })).grantedTTL).toBe(3600n);
      });
      expect(performance.now() - startMs).toBeLessThan(10_000);
    });

    it('a follower lists the 20,000 keys of one lease', async () => {
      const client = await atFollower();
      const { ID } = await client.leaseGrant({ TTL: 3600 });
      await fill(client, 'events/', 20_000, 1, ID);
      expect((await client.leaseTimeToLive({ ID, keys: true })).keys).toHaveLength(20_000);
    });
  });

  describe('reads', () => {
    it('10,000 concurrent linearizable reads on one connection all succeed', async () => {
      const client = await atFollower();
      await client.put({ key: 'config', value: 'v' });
      const responses = await burst(10_000, () => client.range({ key: 'config' }));
      expect(responses.filter(({ count }) => count === 1n)).toHaveLength(10_000);
    });

    it('600 different concurrent prefix reads on one connection all succeed', async () => {
      const client = await atFollower();
      const read = (at: number) =>
        client.range({ ...under('pods/'), key: `pods/1${at}`, keys_only: true, limit: 1100 });
      expect((await all(600, read)).filter(({ kvs }) => kvs.length > 800)).toHaveLength(600);
    });

    it('a burst of 20 MB LISTs completes although the client pauses for 2 s', async () => {
      const { client, link } = await overLink({});
      await client.status();
      const lists = all(6, (at) => client.range({ ...under('pods/'), limit: 2000 - at }));
      await sleep(100);
      link.set({ blocked: 'hold' });
      await sleep(2000);
      link.set({});
      expect((await lists).map(({ kvs }) => kvs.length)).toEqual([2000, 1999, 1998, 1997, 1996, 1995]);
    });

    it('a snapshot download at 10 MB/s completes despite a network outage of 2 s', async () => {
      const { client, link } = await overLink({ roundTripMs: 40, bytesPerSecond: 10 * MB });
      const stream = client.snapshot();
      const first = await stream.next(WAIT_MS);
      link.set({ blocked: 'hold' });
      await sleep(2000);
      link.set({ bytesPerSecond: 10 * MB });
      const bytes = [first, ...(await stream.drain(WAIT_MS))].reduce((sum, { blob }) => sum + blob.length, 0);
      const checksumBytes = 32;
      expect(bytes).toBe(first.blob.length + Number(first.remaining_bytes) + checksumBytes);
    });
  });

  describe('writes', () => {
    it('5,000 concurrent puts on one connection to a follower all succeed', async () => {
      const client = await atFollower();
      await burst(5000, (at) => client.put({ key: `burst/${at}`, value: 'v' }));
      expect(await countOf('burst/')).toBe(5000);
    });

    it('60 concurrent puts of 1 MB to a follower all succeed', async () => {
      const client = await atFollower();
      await all(60, (at) => client.put({ key: `bulk/${at}`, value: Buffer.alloc(MB) }));
      expect((await client.deleteRange(under('bulk/'))).deleted).toBe(60n);
    });

    it('a put of 1.4 MB succeeds over a link of 400 kB/s', async () => {
      const { client } = await overLink({ roundTripMs: 150, bytesPerSecond: 0.4 * MB });
      await client.put({ key: 'upload/a', value: Buffer.alloc(1.4 * MB) });
      expect(await countOf('upload/')).toBe(1);
    });

    it('300 contenders for 100 locks all acquire their lock, with one holder at a time', async () => {
      const client = await atFollower();
      const leases = await grantLeases(client, 300, 3600);
      const holders = new Set<string>();
      // etcd 3.5 sometimes leaves a waiter blocked, so its client asks again. quorate gets one attempt.
      const lock = async (request: object, retries = kind === 'etcd' ? 4 : 0): Promise<LockResponse> => {
        if (retries === 0) return client.unary<LockResponse>('v3lockpb.Lock', 'Lock', request);
        // The pause lets the cancelled call delete its key first.
        return client
          .unary<LockResponse>('v3lockpb.Lock', 'Lock', request, { timeoutMs: 8000 })
          .catch(() => sleep(2000).then(() => lock(request, retries - 1)));
      };
      await all(leases.length, async (at) => {
        const name = `locks/${at % 100}`;
        const { key } = await lock({ name, lease: leases[at] });
        expect(holders.has(name)).toBe(false);
        holders.add(name);
        await sleep(5);
        holders.delete(name);
        await client.unary('v3lockpb.Lock', 'Unlock', { key });
      });
      expect(await countOf('locks/')).toBe(0);
    });
  });

  describe('watches', () => {
    it('an idle watch survives a firewall that forgets connections after 4 minutes', async () => {
      const { client, link } = await overLink({});
      const { stream } = await openWatch(client, { key: 'quiet' });
      // Until both sides have acknowledged all data, the kernel shows no keepalive timer.
      await until('a keepalive timer', () => link.unprobed(240_000).length === 0);
      expect(link.forgetIdle(240_000)).toBe(0);
      await (await atFollower()).put({ key: 'quiet', value: 'v' });
      expect(await takeEvents(stream, 1)).toHaveLength(1);
      expect(link.forgetIdle(0)).toBe(1);
    });

    it('10,000 watchers on one stream all receive their event', async () => {
      const client = await atFollower();
      const stream = client.watch();
      for (let at = 0; at < 10_000; at++) stream.send({ create_request: { key: `shard/${at % 100}` } });
      for (let at = 0; at < 10_000; at++) expect((await stream.next(WAIT_MS)).canceled).toBe(false);
      await fill(client, 'shard/', 100, 10);
      expect(await takeEvents(stream, 10_000, WAIT_MS)).toHaveLength(10_000);
      stream.cancel();
    });

    it('2,000 watch streams on one connection all receive an event', async () => {
      const client = await atFollower();
      const streams = await all(2000, async () => {
        const stream = client.watch();
        stream.send({ create_request: { key: 'shared' } });
        await stream.next(WAIT_MS);
        return stream;
      });
      await client.put({ key: 'shared', value: 'v' });
      const events = await all(streams.length, (at) => takeEvents(streams[at]!, 1, WAIT_MS));
      expect(events.flat()).toHaveLength(2000);
      for (const stream of streams) stream.cancel();
    });

    it('a watch over a lossy link receives 2,000 events in order', async () => {
      const { client } = await overLink({ roundTripMs: 150, jitterMs: 5, lossChance: 0.02 });
      const { stream } = await openWatch(client, under('lossy/'));
      const writer = await atFollower();
      await windowed(2000, 200, (at) => writer.put({ key: `lossy/${at}`, value: 'v' }));
      const revisions = (await takeEvents(stream, 2000, WAIT_MS)).map(({ kv }) => Number(kv.mod_revision));
      expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
      expect(new Set(revisions).size).toBe(2000);
      stream.cancel();
    });

    it('a watch catches up on 20 MB of history at 10 MB/s', async () => {
      const { client } = await overLink({ roundTripMs: 40, bytesPerSecond: 10 * MB });
      const { stream } = await openWatch(client, { ...under('pods/'), start_revision: 1 });
      const events = await takeEvents(stream, 2000, WAIT_MS);
      expect(new Set(events.map(({ kv }) => text(kv.key))).size).toBe(2000);
      stream.cancel();
    });
  });

  describe('connections', () => {
    it('300 clients that connect at once over a 150 ms link can all write', async () => {
      const { link } = await overLink({ roundTripMs: 150 });
      await all(300, (at) =>
        cluster()
          .connectTo(link)
          .put({ key: `nodes/${at}`, value: 'v' }),
      );
      expect(await countOf('nodes/')).toBe(300);
    });

    it('a watch stays open while 3,000 requests on its connection time out during quorum loss', async () => {
      const client = cluster().connect(await cluster().leader());
      const { stream } = await openWatch(client, { key: 'outage' });
      const { peerLinks } = cluster();
      for (const link of peerLinks) link.set({ blocked: 'hold' });
      const read = () => client.range({ key: 'outage' }, { timeoutMs: 1000 }).catch((error: unknown) => error);
      const results = await burst(3000, read);
      for (const link of peerLinks) link.set({});
      expect(results.filter((result) => result instanceof Error)).toHaveLength(3000);
      await until('a write succeeds', async () => Boolean(await client.put({ key: 'outage', value: 'v' })));
      expect((await takeEvents(stream, 1, WAIT_MS)).length).toBeGreaterThan(0);
      stream.cancel();
    });

    it('500 concurrent logins each get their own token', async () => {
      // The certificate's common name is root.
      const root = new AuthClient(await atFollower());
      await root.enableWithRoot('secret');
      try {
        const login = () => root.call<{ token: string }>('Authenticate', { name: 'root', password: 'secret' });
        expect(new Set((await all(500, login)).map(({ token }) => token)).size).toBe(500);
      } finally {
        await root.call('AuthDisable');
      }
    });
  });
});

const HIGH_LATENCY_FLAGS = ['--heartbeat-interval=500', '--election-timeout=5000'];

describeClusters('members 500 ms apart', { roundTripMs: 500 }, HIGH_LATENCY_FLAGS, (cluster) => {
  it('a follower serves a write, a lease renewal and a TimeToLive', async () => {
    const client = cluster().connect(await cluster().follower());
    const { ID } = await client.leaseGrant({ TTL: 600 });
    const stream = client.leaseKeepAlive();
    stream.send({ ID });
    const [renewal, time] = await Promise.all([stream.next(WAIT_MS), client.leaseTimeToLive({ ID })]);
    expect([renewal.TTL, time.grantedTTL]).toEqual([600n, 600n]);
    stream.cancel();
  });
});
