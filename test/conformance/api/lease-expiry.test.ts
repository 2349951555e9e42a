import { expect, it } from 'vitest';
import { describeTargets } from '../../support/target.ts';
import { plainEvent, under } from '../../support/values.ts';

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Long enough to attach keys before the lease expires, even on a busy machine. */
const SHORT_TTL = 5;
/** Only prevents an endless wait. The expiry time depends on the TTL and on the machine's load. */
const END_WITHIN_MS = 60_000;

/** Expiry takes seconds of real time, so these tests run concurrently, each on its own keys. */
describeTargets('lease expiry', (target) => {
  it.concurrent(
    'deletes the attached keys in one revision with plain DELETE events in key order',
    async ({ expect }) => {
      const { client } = target();
      const prefix = target().prefix();
      const watch = client.watch();
      watch.send({ create_request: { ...under(prefix), filters: ['NOPUT'], prev_kv: true } });
      await watch.next();
      const askedMs = Date.now();
      const { ID } = await client.leaseGrant({ TTL: SHORT_TTL });
      for (const name of ['b', 'c', 'a']) await client.put({ key: prefix + name, value: name, lease: ID });
      const { events } = await watch.next(END_WITHIN_MS);
      // A lease never expires early.
      expect(Date.now() - askedMs).toBeGreaterThanOrEqual(SHORT_TTL * 1000);
      const revision = events[0]?.kv.mod_revision;
      expect(events.map(plainEvent)).toEqual(['a', 'b', 'c'].map((name) => `DELETE ${prefix}${name}@${revision}`));
      expect(events.map((event) => event.prev_kv?.lease)).toEqual([ID, ID, ID]);
      expect((await client.range(under(prefix))).count).toBe(0n);
      expect(await client.leaseTimeToLive({ ID })).toMatchObject({ TTL: -1n });
      expect((await client.leaseLeases()).leases.map((lease) => lease.ID)).not.toContain(ID);
      watch.cancel();
    },
  );

  it.concurrent('does not happen while the client sends keep-alives', async ({ expect }) => {
    const { client } = target();
    const key = target().prefix();
    const { ID } = await client.leaseGrant({ TTL: SHORT_TTL });
    await client.put({ key, lease: ID });
    const stream = client.leaseKeepAlive();
    // Renews for longer than the TTL, at an interval that leaves a margin for a busy machine.
    for (let i = 0; i < 10; i++) {
      await sleep(600);
      stream.send({ ID });
      expect(await stream.next()).toMatchObject({ ID, TTL: BigInt(SHORT_TTL) });
    }
    expect((await client.range({ key })).count).toBe(1n);
    stream.cancel();
  });

  it.concurrent('does not delete keys that were detached or moved to another lease', async ({ expect }) => {
    const { client } = target();
    const prefix = target().prefix();
    const short = await client.leaseGrant({ TTL: SHORT_TTL });
    const long = await client.leaseGrant({ TTL: 60 });
    for (const name of ['moved', 'freed', 'stays']) await client.put({ key: prefix + name, lease: short.ID });
    await client.put({ key: `${prefix}moved`, lease: long.ID });
    await client.put({ key: `${prefix}freed` });
    const watch = client.watch();
    watch.send({ create_request: under(prefix) });
    await watch.next();
    expect(
      (await watch.next(END_WITHIN_MS)).events.map((event) => [event.type, Buffer.from(event.kv.key).toString()]),
    ).toEqual([['DELETE', `${prefix}stays`]]);
    expect((await client.range(under(prefix))).count).toBe(2n);
    watch.cancel();
  });

  // Alone, because its burst would delay the other tests' set-up beyond their TTL.
  it('deletes the keys of 300 leases that expire together', async ({ expect }) => {
    const { client } = target();
    const prefix = target().prefix();
    const count = 300;
    const watch = client.watch();
    watch.send({ create_request: { ...under(prefix), filters: ['NOPUT'] } });
    await watch.next();
    await Promise.all(
      Array.from({ length: count }, async (_, i) => {
        const { ID } = await client.leaseGrant({ TTL: SHORT_TTL });
        await client.put({ key: `${prefix}${i}`, lease: ID });
      }),
    );
    let deleted = 0;
    while (deleted < count) deleted += (await watch.next(END_WITHIN_MS)).events.length;
    expect(deleted).toBe(count);
    expect((await client.range(under(prefix))).count).toBe(0n);
    watch.cancel();
  });

  it.concurrent('allows a key deleted by an expired lease to be created again', async ({ expect }) => {
    const { client } = target();
    const key = target().prefix();
    const { ID } = await client.leaseGrant({ TTL: SHORT_TTL });
    await client.put({ key, lease: ID });
    const watch = client.watch();
    watch.send({ create_request: { key } });
    await watch.next();
    await watch.next(END_WITHIN_MS);
    await client.put({ key, value: 'new' });
    expect((await client.range({ key })).kvs[0]).toMatchObject({ version: 1n, lease: 0n });
    watch.cancel();
  });
});

describeTargets('leases across a restart', (target) => {
  it('keep their keys after a kill, and expire no earlier than one full TTL after the restart', async () => {
    const { client, server } = target();
    const long = await client.leaseGrant({ TTL: 300, ID: 31 });
    const short = await client.leaseGrant({ TTL: 3, ID: 32 });
    await client.put({ key: 'long', lease: long.ID });
    const { header } = await client.put({ key: 'short', lease: short.ID });
    await server.kill();
    const restartedMs = Date.now();
    await server.restart();
    await client.ready();
    expect(await client.leaseTimeToLive({ ID: 31, keys: true })).toMatchObject({
      grantedTTL: 300n,
      keys: [new Uint8Array(Buffer.from('long'))],
    });
    const watch = client.watch();
    watch.send({ create_request: { key: 'short', start_revision: header.revision + 1n } });
    await watch.next();
    expect((await watch.next(END_WITHIN_MS)).events[0]?.type).toBe('DELETE');
    // The new leader resets every lease to its full TTL.
    expect(Date.now() - restartedMs).toBeGreaterThanOrEqual(3_000);
    expect((await client.range({ key: 'long' })).count).toBe(1n);
    watch.cancel();
  });
});
