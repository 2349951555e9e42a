/** A cluster of three quorate processes: replication, elections, restarts, reads, leases and membership changes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { RpcError } from '../../support/raw-client.ts';
import { TestCluster, Writer, type ClusterMember } from '../../support/test-cluster.ts';
import { WAIT_MS } from '../../support/until.ts';
import { text } from '../../support/values.ts';
import { openWatch, takeEvents } from '../../support/watch-helpers.ts';

withBundleForFile();

async function read(member: ClusterMember, key: string): Promise<string | undefined> {
  const { kvs } = await member.client.range({ key });
  return kvs[0] === undefined ? undefined : text(kvs[0].value);
}

/** Retries as clients do, because a linearizable read may fail with "leader changed". */
async function eventually<T>(action: () => Promise<T>, timeoutMs = WAIT_MS): Promise<T> {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    try {
      return await action();
    } catch (error) {
      if (Date.now() > deadline || !(error instanceof RpcError)) throw error;
      await sleep(50);
    }
  }
}

describe('a cluster of three members', () => {
  let cluster: TestCluster;

  beforeAll(async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
  });

  afterAll(async () => {
    await cluster?.stop();
  });

  test('agrees on one leader, one cluster ID and a cluster version', async () => {
    const leader = await cluster.leader();
    const lists = await Promise.all(cluster.members.map(({ client }) => client.memberList({ linearizable: true })));
    expect(new Set(lists.map(({ header }) => header.cluster_id)).size).toBe(1);
    for (const { members } of lists) {
      expect(members.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
      expect(members.every(({ clientURLs }) => clientURLs.length === 1)).toBe(true);
    }
    await expect
      .poll(async () => (await fetch(`${leader.server.clientUrl}/version`)).json())
      .toMatchObject({ etcdcluster: '3.7.0' });
  });

  test('a write through any member is immediately readable through every other', async () => {
    for (const [i, writer] of cluster.members.entries()) {
      await writer.client.put({ key: `from ${i}`, value: `value ${i}` });
      for (const reader of cluster.members) expect(await read(reader, `from ${i}`)).toBe(`value ${i}`);
    }
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('a serializable read on a follower sees a write made through that follower', async () => {
    const [follower] = await cluster.followers();
    await follower?.client.put({ key: 'local', value: 'x' });
    const { kvs } = (await follower?.client.range({ key: 'local', serializable: true })) ?? { kvs: [] };
    expect(kvs.map(({ value }) => text(value))).toEqual(['x']);
  });

  test('a watch on a follower sees what is written through the leader', async () => {
    const [follower] = await cluster.followers();
    const watch = (follower as ClusterMember).client.watch();
    watch.send({ create_request: { key: 'watched' } });
    expect((await watch.next()).created).toBe(true);
    await (await cluster.leader()).client.put({ key: 'watched', value: 'seen' });
    const { events } = await watch.next();
    expect(events.map(({ kv }) => text(kv.value))).toEqual(['seen']);
    watch.cancel();
  });

  test('a lease is renewed and looked up through every member', async () => {
    const { ID } = await (cluster.members[0] as ClusterMember).client.leaseGrant({ TTL: 30 });
    for (const { client } of cluster.members) {
      const stream = client.leaseKeepAlive();
      const renewedMs = performance.now();
      stream.send({ ID });
      expect((await stream.next()).TTL).toBe(30n);
      stream.cancel();
      const { TTL, grantedTTL } = await client.leaseTimeToLive({ ID });
      expect(grantedTTL).toBe(30n);
      expect(TTL).toBeGreaterThanOrEqual(Math.floor(30 - (performance.now() - renewedMs) / 1000));
      expect((await client.leaseTimeToLive({ ID: 1n })).TTL).toBe(-1n);
    }
  });

  test('a lock that is released through one member is granted to a waiter on another', async () => {
    const [first, second, third] = cluster.members;
    const lock = (member: ClusterMember | undefined, timeoutMs = 20_000): Promise<{ key: Uint8Array }> => {
      if (member === undefined) throw new Error('a member is missing');
      return member.client.unary('v3lockpb.Lock', 'Lock', { name: 'lock' }, { timeoutMs });
    };
    const held = await lock(first);
    const waiting = lock(second);
    await expect(lock(third, 2000)).rejects.toThrow(RpcError);
    await third?.client.unary('v3lockpb.Lock', 'Unlock', { key: held.key });
    expect(text((await waiting).key)).toMatch(/^lock\/[0-9a-f]+$/);
    await expect.poll(async () => (await first?.client.range({ key: 'lock/', range_end: 'lock0' }))?.count).toBe(1n);
  });

  test('MoveLeader works only on the leader, and only with a voter as the target', async () => {
    const leader = await cluster.leader();
    const [follower] = await cluster.followers();
    const target = follower as ClusterMember;
    await expect(target.client.moveLeader(target.id)).rejects.toMatchObject({ message: 'etcdserver: not leader' });
    await expect(leader.client.moveLeader(4711n)).rejects.toMatchObject({
      message: 'etcdserver: bad leader transferee',
    });
    await cluster.moveLeader(target);
    expect(await cluster.leader()).toBe(target);
  });

  test('when the leader is killed under load, another is elected and no acknowledged write is lost', async () => {
    const leader = await cluster.leader();
    const survivors = await cluster.followers();
    const writer = new Writer('load/', () => survivors.map(({ client }) => client)).start();
    await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(50);
    const before = writer.acknowledged.length;
    await leader.server.kill();
    expect(survivors).toContain(await cluster.leader());
    await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(before + 50);
    await leader.server.restart();
    await cluster.leader();
    const acknowledged = await writer.stop();
    expect(acknowledged.length).toBeGreaterThan(100);
    for (const { client } of cluster.members) expect(await writer.missing(client)).toEqual([]);
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('a leased key survives the kill of the leader, and is deleted later when the lease expires under the next leader', async () => {
    const leader = await cluster.leader();
    const [follower] = await cluster.followers();
    const { client } = follower as ClusterMember;
    const { ID } = await client.leaseGrant({ TTL: 4 });
    await client.put({ key: 'leased', value: 'x', lease: ID });
    const { stream } = await openWatch(client, { key: 'leased' });
    const killedMs = performance.now();
    await leader.server.kill();
    expect(await takeEvents(stream, 1)).toMatchObject([{ type: 'DELETE' }]);
    // The next leader restarts the lease's TTL.
    expect(performance.now() - killedMs).toBeGreaterThan(4000);
    stream.cancel();
    await leader.server.restart();
  });

  test('all members are killed at once and restart with all data', async () => {
    const writer = new Writer('all/', () => cluster.members.map(({ client }) => client)).start();
    await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(50);
    await Promise.all(cluster.members.map(({ server }) => server.kill()));
    await writer.stop();
    await Promise.all(cluster.members.map(({ server }) => server.restart()));
    await cluster.leader();
    for (const { client } of cluster.members) expect(await eventually(() => writer.missing(client))).toEqual([]);
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('without a quorum, writes and linearizable reads fail, while serializable reads succeed', async () => {
    const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await Promise.all([one.server.kill(), two.server.kill()]);
    const options = { timeoutMs: 2500 };
    await expect(three.client.put({ key: 'minority', value: 'x' }, options)).rejects.toMatchObject({
      name: 'RpcError',
    });
    await expect(three.client.range({ key: 'minority' }, options)).rejects.toMatchObject({ name: 'RpcError' });
    expect((await three.client.range({ key: 'from 0', serializable: true })).kvs).toHaveLength(1);
    await Promise.all([one.server.restart(), two.server.restart()]);
    await cluster.leader();
    expect(await eventually(() => read(three, 'from 0'))).toBe('value 0');
  });

  test('a leader that receives SIGTERM under load transfers leadership before it exits, and no acknowledged write is lost', async () => {
    // Raft abandons a transfer after one election timeout, and a busy disk can stall for longer than the default.
    const restart = async ({ server }: ClusterMember): Promise<void> => {
      await server.kill();
      await server.restart(['--election-timeout=20000']);
    };
    const [leader] = (await cluster.followers()) as [ClusterMember];
    await restart(leader);
    await cluster.moveLeader(leader);
    await Promise.all(cluster.members.filter((member) => member !== leader).map(restart));
    await cluster.moveLeader(leader);
    const survivors = await cluster.followers();
    const writer = new Writer('hand-over/', () => survivors.map(({ client }) => client)).start();
    await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(20);
    leader.server.signal('SIGTERM');
    await leader.server.exited();
    const log = leader.server.logTail();
    const count = writer.acknowledged.length;
    await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(count);
    await writer.stop();
    await leader.server.restart();
    for (const { client } of cluster.members) {
      expect(await eventually(() => writer.missing(client))).toEqual([]);
    }
    expect(log).toContain('handed the leadership over');
  });
});
