import { expect, it } from 'vitest';
import { expectError } from '../../support/expect-error.ts';
import { describeTargets } from '../../support/target.ts';
import { text } from '../../support/values.ts';
import { takeEvents } from '../../support/watch-helpers.ts';
import { KubeStore } from './kube-store.ts';

describeTargets('kubernetes leases', (target) => {
  const store = (): KubeStore => new KubeStore(target().client);

  it.concurrent('a lease shared by many objects deletes all of them when it expires', async () => {
    const { client } = target();
    const prefix = `/registry/${target().prefix()}events/`;
    const count = 1000;
    const { revision } = await store().list(prefix, 1);
    const stream = await store().watch(prefix, revision);
    const names = Array.from({ length: count }, (_, i) => `${prefix}e${String(i).padStart(4, '0')}`);
    const lease = await client.leaseGrant({ TTL: 3 });
    const renewals = client.leaseKeepAlive();
    // Renewals keep the lease alive however long the creation takes.
    for (let at = 0; at < count; at += 20) {
      await Promise.all(names.slice(at, at + 20).map((name) => store().create(name, 'event', lease.ID)));
      renewals.send({ ID: lease.ID });
      await renewals.next();
    }
    renewals.cancel();
    expect(await store().count(prefix)).toBe(BigInt(count));
    await takeEvents(stream, count);
    const deleted = await takeEvents(stream, count);
    expect(deleted.map((event) => [event.type, text(event.kv.key)])).toEqual(names.map((name) => ['DELETE', name]));
    expect(new Set(deleted.map((event) => event.kv.mod_revision)).size).toBe(1);
    expect(deleted.every((event) => event.prev_kv?.lease === lease.ID)).toBe(true);
    expect(await store().count(prefix)).toBe(0n);
    stream.cancel();
  });

  it.concurrent(
    "an update moves an apiserver's masterleases key to a new lease, so revoking the old lease keeps the key",
    async () => {
      const { client } = target();
      const key = `/registry/${target().prefix()}masterleases/10.0.0.1`;
      const first = await client.leaseGrant({ TTL: 15 });
      const { revision } = (await store().create(key, '1', first.ID)).header;
      const second = await client.leaseGrant({ TTL: 15 });
      expect((await store().update(key, revision, '2', second.ID)).succeeded).toBe(true);
      expect((await store().get(key)).kv?.lease).toBe(second.ID);
      expect((await client.leaseTimeToLive({ ID: first.ID, keys: true })).keys).toEqual([]);
      await client.leaseRevoke(first.ID);
      expect((await store().get(key)).kv?.lease).toBe(second.ID);
      await client.leaseRevoke(second.ID);
    },
  );

  it.concurrent('creating an object on an unknown lease fails with LeaseNotFound and writes nothing', async () => {
    const key = `/registry/${target().prefix()}events/late`;
    await expectError(store().create(key, 'v', 0x6e0ae), 'LeaseNotFound');
    expect((await store().get(key)).kv).toBeUndefined();
  });
});
