import { expect, it } from 'vitest';
import type { HeaderOnly, LeaderKey, LeaderResponse, LockResponse } from '../../support/api-messages.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { expectStatus, Status } from '../../support/expect-error.ts';
import type { ApiStream } from '../../support/raw-client.ts';
import { describeTargets } from '../../support/target.ts';
import { keysOf, text, under } from '../../support/values.ts';
import { openWatch, takeEvents } from '../../support/watch-helpers.ts';

describeTargets('lock service', (target) => {
  const lock = (name: string, lease: bigint | number = 0): Promise<LockResponse> =>
    target().client.unary('v3lockpb.Lock', 'Lock', { name, lease });
  const unlock = (key: Uint8Array): Promise<HeaderOnly> => target().client.unary('v3lockpb.Lock', 'Unlock', { key });
  const untilQueued = async (name: string, count: bigint): Promise<void> => {
    await expect.poll(async () => (await target().client.range(under(name))).count).toBe(count);
  };

  it('Lock creates the key <name>/<lease ID in hex>, and Unlock deletes it', async () => {
    const { client } = target();
    const name = target().prefix();
    const { ID } = await client.leaseGrant({ TTL: 60 });
    const { key } = await lock(name, ID);
    expect(text(key)).toBe(`${name}/${ID.toString(16)}`);
    expect((await client.range({ key })).kvs[0]).toMatchObject({ lease: ID, value: new Uint8Array() });
    expect((await lock(name, ID)).key).toEqual(key);
    await unlock(key);
    expect((await client.range({ key })).count).toBe(0n);
    await unlock(key);
  });

  it('Lock grants a lease of 60 s if the request names none', async () => {
    const { client } = target();
    const { key } = await lock(target().prefix());
    const { kvs } = await client.range({ key });
    expect((await client.leaseTimeToLive({ ID: kvs[0]?.lease ?? 0n })).grantedTTL).toBe(60n);
    await unlock(key);
  });

  it('waiters block until Unlock, and acquire the lock in arrival order', async () => {
    const name = target().prefix();
    const first = await lock(name);
    const order: string[] = [];
    const second = lock(name).then(({ key }) => {
      order.push('second');
      return key;
    });
    await untilQueued(name, 2n);
    const third = lock(name).then(() => order.push('third'));
    await untilQueued(name, 3n);
    expect(order).toEqual([]);
    await unlock(first.key);
    await unlock(await second);
    await third;
    expect(order).toEqual(['second', 'third']);
  });

  it("the next waiter acquires the lock when the holder's lease is revoked", async () => {
    const { client } = target();
    const name = target().prefix();
    const { ID } = await client.leaseGrant({ TTL: 60 });
    await lock(name, ID);
    const second = lock(name);
    await untilQueued(name, 2n);
    await client.leaseRevoke(ID);
    expect(text((await second).key).startsWith(`${name}/`)).toBe(true);
  });

  it('Lock refuses an unknown lease, and Unlock an empty key', async () => {
    await expectStatus(lock(target().prefix(), 0x7e57), Status.Unknown, 'etcdserver: requested lease not found');
    await expectStatus(unlock(new Uint8Array()), Status.Unknown, 'etcdserver: key is not provided');
  });

  it('removes a waiter whose deadline expires from the queue, and keeps the other waiters', async () => {
    const { client } = target();
    const name = target().prefix();
    const first = await lock(name);
    const ended = expect.objectContaining({ code: expect.toBeOneOf([Status.DeadlineExceeded, Status.Canceled]) });
    const { stream } = await openWatch(client, under(name));
    const impatient = client.unary('v3lockpb.Lock', 'Lock', { name }, { timeoutMs: 3000 });
    impatient.catch(() => {});
    await takeEvents(stream, 1);
    const second = lock(name);
    await expect(impatient).rejects.toEqual(ended);
    expect((await takeEvents(stream, 2)).map(({ type }) => type).sort()).toEqual(['DELETE', 'PUT']);
    stream.cancel();
    await unlock(first.key);
    expect(keysOf(await client.range(under(name)))).toEqual([text((await second).key)]);
  });

  it('removes a waiter that cancels its call from the queue', async () => {
    const { client } = target();
    const name = target().prefix();
    await lock(name);
    // A streaming call can be cancelled, and is identical on the wire.
    const waiting: ApiStream<never, LockResponse> = client.serverStream('v3lockpb.Lock', 'Lock', { name });
    await expect.poll(async () => (await client.range(under(name))).count).toBe(2n);
    waiting.cancel();
    await expect.poll(async () => (await client.range(under(name))).count).toBe(1n);
  });

  it('fails a waiter whose lease is revoked with "session is expired" (etcd only after the unlock)', async () => {
    const { client } = target();
    const name = target().prefix();
    const first = await lock(name);
    const { ID } = await client.leaseGrant({ TTL: 60 });
    const second = lock(name, ID);
    await expect.poll(async () => (await client.range(under(name))).count).toBe(2n);
    // Registered first, because the waiter's response may arrive before that of the revocation.
    const refused = expectStatus(second, Status.Unknown, 'mutex: session is expired');
    await client.leaseRevoke(ID);
    if (target().kind === 'quorate') await refused;
    await unlock(first.key);
    await refused;
  });
});

describeTargets('election service', (target) => {
  const election = <Response>(method: string, request: object): Promise<Response> =>
    target().client.unary('v3electionpb.Election', method, request);
  const campaign = (name: string, lease: bigint, value: string): Promise<HeaderOnly & { leader: LeaderKey }> =>
    election('Campaign', { name, lease, value });
  const leader = (name: string): Promise<LeaderResponse> => election('Leader', { name });

  it('the first candidate becomes leader, is returned by Leader, and can proclaim and resign', async () => {
    const { client } = target();
    const name = target().prefix();
    const { ID } = await client.leaseGrant({ TTL: 60 });
    await expectStatus(leader(name), Status.Unknown, 'election: no leader');
    const won = await campaign(name, ID, 'one');
    expect(text(won.leader.key)).toBe(`${name}/${ID.toString(16)}`);
    expect(text(won.leader.name)).toBe(name);
    const { kv } = await leader(name);
    expect(text(kv?.value ?? new Uint8Array())).toBe('one');
    expect(won.leader).toMatchObject({ rev: kv?.create_revision, lease: ID });
    await election('Proclaim', { leader: won.leader, value: 'two' });
    expect(text((await leader(name)).kv?.value ?? new Uint8Array())).toBe('two');
    expect((await campaign(name, ID, 'three')).leader.rev).toBe(won.leader.rev);
    expect(text((await leader(name)).kv?.value ?? new Uint8Array())).toBe('three');
    await election('Resign', { leader: won.leader });
    expect(keysOf(await client.range(under(name)))).toEqual([]);
    await election('Resign', { leader: won.leader });
    await expectStatus(
      election('Proclaim', { leader: won.leader, value: 'x' }),
      Status.Unknown,
      'election: not leader',
    );
  });

  it('a second candidate waits until the leader resigns, and observers see both leaders', async () => {
    const { client } = target();
    const name = target().prefix();
    const leases = [await client.leaseGrant({ TTL: 60 }), await client.leaseGrant({ TTL: 60 })];
    const observer: ApiStream<never, LeaderResponse> = client.serverStream('v3electionpb.Election', 'Observe', {
      name,
    });
    const first = await campaign(name, leases[0]?.ID ?? 0n, 'one');
    const second = campaign(name, leases[1]?.ID ?? 0n, 'two');
    expect(text((await observer.next()).kv?.value ?? new Uint8Array())).toBe('one');
    await observer.expectSilence(200);
    await election('Resign', { leader: first.leader });
    await second;
    expect(text((await observer.next()).kv?.value ?? new Uint8Array())).toBe('two');
    observer.cancel();
  });

  it('fails a waiting candidate whose lease is revoked, and never elects it', async (context) => {
    if (target().kind === 'etcd') {
      const reason = 'etcd elects it when its turn comes, without a key';
      context.skip(reason);
    }
    const { client } = target();
    const name = target().prefix();
    const first = await campaign(name, 0n, 'first');
    const { ID } = await client.leaseGrant({ TTL: 60 });
    const second = campaign(name, ID, 'second');
    await expect.poll(async () => (await client.range(under(name))).count).toBe(2n);
    await Promise.all([expectStatus(second, Status.Unknown, 'election: session is expired'), client.leaseRevoke(ID)]);
    expect(text((await leader(name)).kv?.value ?? new Uint8Array())).toBe('first');
    expect(text(first.leader.name)).toBe(name);
  });

  it('removes a candidate whose deadline expires from the queue', async () => {
    const { client } = target();
    const name = target().prefix();
    const leases = [await client.leaseGrant({ TTL: 60 }), await client.leaseGrant({ TTL: 60 })];
    const first = await campaign(name, leases[0]?.ID ?? 0n, 'one');
    const request = { name, lease: leases[1]?.ID ?? 0n, value: 'two' };
    // The code depends on whether the client or the server notices the deadline first.
    const ended = expect.objectContaining({ code: expect.toBeOneOf([Status.DeadlineExceeded, Status.Canceled]) });
    const impatient = client.unary('v3electionpb.Election', 'Campaign', request, { timeoutMs: 2000 });
    await expect(impatient).rejects.toEqual(ended);
    await expect.poll(async () => keysOf(await client.range(under(name)))).toEqual([text(first.leader.key)]);
  });

  it('an observer that starts before any campaign sees the first leader and its proclamations', async () => {
    const { client } = target();
    const name = target().prefix();
    const before = (await client.leaseLeases()).leases.length;
    const observer: ApiStream<never, LeaderResponse> = client.serverStream('v3electionpb.Election', 'Observe', {
      name,
    });
    await observer.expectSilence(200);
    expect((await client.leaseLeases()).leases.length).toBe(before);
    const { ID } = await client.leaseGrant({ TTL: 60 });
    const { leader: mine } = await campaign(name, ID, 'one');
    const seen = await observer.next();
    expect(text(seen.kv?.value ?? new Uint8Array())).toBe('one');
    expect(seen.header.revision).toBe(mine.rev);
    await election('Proclaim', { leader: mine, value: 'two' });
    await election('Proclaim', { leader: mine, value: 'three' });
    expect(text((await observer.next()).kv?.value ?? new Uint8Array())).toBe('two');
    expect(text((await observer.next()).kv?.value ?? new Uint8Array())).toBe('three');
    observer.cancel();
  });

  it('Proclaim and Resign fail without the leader field', async () => {
    const missing = '"leader" field must be provided';
    await expectStatus(election('Proclaim', { value: 'x' }), Status.Unknown, missing);
    await expectStatus(election('Resign', {}), Status.Unknown, missing);
  });
});

const CHEAP_PASSWORDS = { flags: ['--bcrypt-cost=4'] };

describeTargets(
  'lock and election services with auth enabled',
  (target) => {
    const as = (user: AuthClient, service: string, method: string, request: object): Promise<{ key: Uint8Array }> =>
      target().client.unary(service, method, request, user.options);

    it("enforce the caller's key permissions", async () => {
      const anonymous = new AuthClient(target().client);
      await anonymous.addUser('root', 'toor');
      await anonymous.give('root', 'root');
      await anonymous.addUser('user', 'secret');
      await anonymous.give('user', 'role', { permType: 'READWRITE', key: 'own/', range_end: 'own0' });
      await anonymous.call('AuthEnable');
      const user = await anonymous.login('user', 'secret');
      const lock = (who: AuthClient, name: string): Promise<{ key: Uint8Array }> =>
        as(who, 'v3lockpb.Lock', 'Lock', { name });
      const { key } = await lock(user, 'own/lock');
      await as(user, 'v3lockpb.Lock', 'Unlock', { key });
      const denied = 'etcdserver: permission denied';
      await expectStatus(lock(user, 'other'), Status.Unknown, denied);
      await expectStatus(as(user, 'v3lockpb.Lock', 'Unlock', { key: 'other' }), Status.Unknown, denied);
      await expectStatus(lock(anonymous, 'own/lock'), Status.Unknown, 'etcdserver: user name is empty');
      const forged = new AuthClient(target().client, 'forged');
      await expectStatus(lock(forged, 'own/lock'), Status.Unknown, 'etcdserver: invalid auth token');
      const leader = (name: string): Promise<unknown> => as(user, 'v3electionpb.Election', 'Leader', { name });
      await expectStatus(leader('own/election'), Status.Unknown, 'election: no leader');
      await expectStatus(leader('other'), Status.Unknown, denied);
      for (const who of [user, anonymous, forged]) {
        const observer = target().client.serverStream(
          'v3electionpb.Election',
          'Observe',
          { name: 'other' },
          who.options,
        );
        expect(await observer.end()).toBeUndefined();
      }
      await as(user, 'v3electionpb.Election', 'Campaign', { name: 'own/election', value: 'me' });
      expect(await leader('own/election')).toMatchObject({ kv: { value: new TextEncoder().encode('me') } });
    });
  },
  CHEAP_PASSWORDS,
);

describeTargets('lock service during shutdown', (target) => {
  it('fails a waiting Lock call with Unavailable on SIGTERM', async (context) => {
    const { client, kind, server } = target();
    if (kind === 'etcd') {
      const reason = 'etcd does so too, but takes 7 s to stop';
      context.skip(reason);
    }
    const name = target().prefix();
    const lock = (): Promise<LockResponse> => client.unary('v3lockpb.Lock', 'Lock', { name });
    await lock();
    const waiting = lock().catch((error: unknown) => error);
    await expect.poll(async () => (await client.range(under(name))).count).toBe(2n);
    server.signal('SIGTERM');
    expect(await waiting).toMatchObject({ code: Status.Unavailable });
    await server.exited();
  });
});
