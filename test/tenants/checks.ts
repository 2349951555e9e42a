/** What must hold for the tenants of a round. Each check throws at the first violation. */
import assert from 'node:assert/strict';
import { storedObject } from '../support/kubernetes-values.ts';
import { text } from '../support/values.ts';
import { requestBytesOf } from './floods.ts';
import { PARENT, type Plan } from './plan.ts';
import type { Tenant } from './tenant.ts';

const DENIED = /permission denied/;
export const LEASE_PATH = 'leases/kube-system/kube-scheduler';
export const FINALIZED_PATH = 'namespaces/shop';

/** One request of each kind that an API server makes. None may be refused. */
export async function useStore(tenant: Tenant, cycle: number): Promise<void> {
  const key = `${tenant.prefix}pods/default/pod-${cycle}`;
  const lease = (await tenant.client.leaseGrant({ TTL: 3600 })).ID;
  const created = await tenant.client.txn({
    compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision: 0 }],
    success: [{ request_put: { key, value: 'created', lease } }],
  });
  assert.ok(created.succeeded, 'a create failed');
  await tenant.client.put({ key, value: 'updated' });
  const { kvs } = await tenant.client.range(tenant.range);
  assert.deepEqual(
    kvs.filter((kv) => text(kv.key) === key).map((kv) => text(kv.value)),
    ['updated'],
  );
  assert.equal(await tenant.watchOnce({ ...tenant.range, start_revision: created.header.revision }), undefined);
  await tenant.client.deleteRange({ key });
  await tenant.client.leaseRevoke(lease);
}

/** `tenant` can read neither the keys, nor the history, nor the figures of `other`. */
export async function checkPrivacy(tenant: Tenant, other: Tenant): Promise<void> {
  const all = { key: PARENT, range_end: `${PARENT}~` };
  const { revision } = (await tenant.client.range(tenant.range)).header;
  for (const range of [other.range, all]) {
    await assert.rejects(tenant.client.range(range), DENIED);
    await assert.rejects(tenant.client.range({ ...range, revision: revision - 1n, count_only: true }), DENIED);
    await assert.rejects(tenant.client.txn({ compare: [{ ...range, target: 'VERSION', version: 0 }] }), DENIED);
    assert.match((await tenant.watchOnce({ ...range, start_revision: 1 })) ?? 'it was served', DENIED);
  }
  // A quota's refusal would reveal the figures.
  await assert.rejects(tenant.client.put({ key: `${other.prefix}new`, value: 'v' }), DENIED);
  for (const prefix of ['', PARENT, other.prefix, tenant.prefix.slice(0, -1)]) {
    await assert.rejects(tenant.usage(prefix), DENIED);
  }
  const report = await tenant.usage(tenant.prefix);
  assert.ok(!JSON.stringify(report).includes(other.name), `the usage report of ${tenant.name} names ${other.name}`);
  assert.equal(report.tenants, undefined, 'a tenant learns how many there are');
  const { count } = await tenant.client.range({ ...tenant.range, count_only: true });
  const counted = report.prefixes.reduce((sum, { keys }) => sum + keys, 0);
  assert.equal(counted, Number(count), "a tenant's usage report does not count exactly its keys");
}

/** A flooder is refused with a clear error, and only once it has reached its limit or caused a shortage. */
export async function checkRefusals(plan: Plan, flooder: Tenant, refusals: readonly string[]): Promise<void> {
  const { flood, limit, storeBytes } = plan;
  if (flood === 'lists') return assert.equal(refusals[0], undefined);
  assert.notEqual(refusals.length, 0, 'nothing stopped the flood');
  const isOfKeys = flood !== 'leases' && flood !== 'watches';
  for (const refusal of refusals) assert.match(refusal, isOfKeys ? /prefix quota exceeded/ : /too many requests/);
  if (!isOfKeys) return;
  const { database, quotas = [] } = await flooder.usage(flooder.prefix);
  if (flood === 'creates') {
    assert.ok((quotas[0]?.used ?? 0) >= limit.amount, 'creates were refused within the quota');
  } else {
    const share = (database?.usedBytes ?? 0) / storeBytes;
    // Each member may admit the largest request at the same time.
    const inFlightShare = (plan.members * requestBytesOf(plan)) / storeBytes;
    assert.ok(share > 0.88 - inFlightShare, `puts were refused in a store that is ${Math.round(100 * share)}% full`);
  }
}

/** The flooder's API server can start, its controllers stay leaders, and it can delete its objects. */
export async function checkCleanUp(flooder: Tenant): Promise<void> {
  await flooder.put('masterleases/10.0.0.1', 'address');
  await flooder.put('leases/kube-system/apiserver-new', 'identity');
  await flooder.put(LEASE_PATH, 'renewed');
  await flooder.put(
    FINALIZED_PATH,
    storedObject({ apiVersion: 'v1', kind: 'Namespace', name: 'shop', deletionSeconds: 1 }),
  );
  await flooder.client.deleteRange(flooder.range);
}
