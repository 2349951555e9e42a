/** One round: a cluster with authentication, tenants that flood it, and tenants that must not notice. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '#core/base/thrown.ts';
import { AuthClient } from '../support/auth-client.ts';
import { quorateCommand } from '../support/quorate-process.ts';
import type { Command } from '../support/server-process.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { checkCleanUp, checkPrivacy, checkRefusals, FINALIZED_PATH, LEASE_PATH, useStore } from './checks.ts';
import { RUNS } from './floods.ts';
import { flagsOf, type Plan } from './plan.ts';
import { PASSWORD, Tenant } from './tenant.ts';

/** Bounds a bystander's history, so that it never causes a shortage itself. */
const CYCLES_MAX = 40;
const CYCLE_PAUSE_MS = 50;
/** How full root makes the store before a flood of leases, which then needs only a few thousand. */
const PREFILLED_SHARE = 0.91;
const PREFILL_VALUE_BYTES = 256 * 1024;

/** Resolves to the first violation, or to undefined if there is none. */
export async function runRound(plan: Plan, quorate: Command = quorateCommand()): Promise<string | undefined> {
  const kinds = Array.from({ length: plan.members }, () => 'quorate' as const);
  const cluster = await TestCluster.start(kinds, flagsOf(plan), { quorate, readyTimeoutMs: 120_000 });
  const endpoints = cluster.members.map(({ client }) => client.endpoint);
  const tenant = (name: string): Tenant => new Tenant(name, endpoints);
  const [root, flooders, bystanders] = [tenant('root'), plan.flooders.map(tenant), plan.bystanders.map(tenant)];
  try {
    await setUp(plan, root, [...flooders, ...bystanders]);
    await flood(plan, flooders, bystanders);
    for (const bystander of bystanders) {
      for (const flooder of flooders) {
        await step('privacy', Promise.all([checkPrivacy(bystander, flooder), checkPrivacy(flooder, bystander)]));
      }
    }
    if (plan.setting === 'tenant-quota') await step('metrics', checkMetrics(cluster, [...flooders, ...bystanders]));
    for (const flooder of flooders) await step('clean-up', checkCleanUp(flooder));
    assert.deepEqual((await root.client.alarm({ action: 'GET' })).alarms, [], 'an alarm is raised');
    await step('after a compaction', resume(plan, root, flooders));
    return undefined;
  } catch (error) {
    return messageOf(error).replaceAll(/\s+/g, ' ');
  } finally {
    for (const each of [root, ...flooders, ...bystanders]) each.close();
    await cluster.stop();
  }
}

async function step<T>(name: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw new Error(`${name}: ${messageOf(error)}`, { cause: error });
  }
}

async function setUp(plan: Plan, root: Tenant, tenants: readonly Tenant[]): Promise<void> {
  const admin = new AuthClient(root.client);
  for (const { name, range } of tenants) {
    await admin.addUser(name, PASSWORD);
    await admin.give(name, name, { permType: 'READWRITE', ...range });
  }
  await admin.enableWithRoot(PASSWORD);
  for (const tenant of [root, ...tenants]) await tenant.login();
  for (const tenant of tenants) for (const path of [LEASE_PATH, FINALIZED_PATH]) await tenant.put(path, 'v');
  let leftBytes = plan.flood === 'leases' ? Math.floor(plan.storeBytes * PREFILLED_SHARE) : 0;
  for (; leftBytes > 0; leftBytes -= PREFILL_VALUE_BYTES) {
    await root.client.put({
      key: `/ballast/${leftBytes}`,
      value: randomBytes(Math.min(leftBytes, PREFILL_VALUE_BYTES)),
    });
  }
}

async function flood(plan: Plan, flooders: readonly Tenant[], bystanders: readonly Tenant[]): Promise<void> {
  const ended = new AbortController();
  const floods = Promise.all(flooders.map((flooder) => RUNS[plan.flood](flooder, plan))).finally(() => ended.abort());
  const work = async (bystander: Tenant): Promise<void> => {
    for (let cycle = 0; cycle < CYCLES_MAX && !ended.signal.aborted; cycle++) {
      await useStore(bystander, cycle);
      await sleep(CYCLE_PAUSE_MS);
    }
    await floods;
    // A cycle has seven requests, so that each of them reaches each member once.
    for (let cycle = 0; cycle < plan.members; cycle++) await useStore(bystander, CYCLES_MAX + cycle);
  };
  const [refusals] = await Promise.all([step('flood', floods), step('bystander', Promise.all(bystanders.map(work)))]);
  for (const [at, flooder] of flooders.entries())
    await step('flooder', checkRefusals(plan, flooder, refusals[at] ?? []));
}

async function checkMetrics({ members }: TestCluster, tenants: readonly Tenant[]): Promise<void> {
  for (const { server } of members) {
    const metrics = await (await fetch(`${server.clientUrl}/metrics`)).text();
    assert.match(metrics, new RegExp(`^quorate_prefix_tenants\\S* ${tenants.length}$`, 'm'));
    for (const { name } of tenants) assert.ok(!metrics.includes(name), `the metrics name ${name}`);
  }
}

async function resume(plan: Plan, root: Tenant, flooders: readonly Tenant[]): Promise<void> {
  // A physical compaction waits only for the member that receives it.
  for (let member = 0; member < plan.members; member++) {
    const { client } = root;
    const { header } = await client.put({ key: '/mark', value: 'v' });
    await client.compact({ revision: header.revision, physical: true });
  }
  for (const flooder of flooders) await flooder.put('configmaps/default/again', randomBytes(plan.valueBytes));
}
