/**
 * dbSizeInUse after a compaction, for several value sizes: after loading, after random updates, and after deleting half of the keys.
 * The figures are sizes and not times, so each value size has its own server and all run at the same time.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeDeleteRangeRequest } from '#core/gen/rpc.ts';
import { type BenchCase, type CaseContext, cost, MB, type Measurement } from '../case.ts';
import { OpenLoop } from '../kubernetes/open-loop.ts';
import { preloadResource, steady } from '../kubernetes/prepare.ts';
import { namespacedKeys, resource, type Resource } from '../kubernetes/resources.ts';
import { Schedule } from '../kubernetes/schedule.ts';
import {
  conditionsOf,
  type KubernetesOptions,
  RAISED_QUOTA_FLAG,
  type Settings,
  settingsOf,
} from '../kubernetes/settings.ts';
import { CallError, type Client, PATH } from '../load/client.ts';
import { seededRandom, shuffled } from '../load/workload.ts';
import type { Sizes } from '../sizes.ts';
import { withClient } from './clients.ts';

const VALUE_SIZES = [2200, 4200, 5000, 10_000];
const KEYS = 20_000;
/** For each server. In three minutes, that is 4.5 updates per key. */
const UPDATES_PER_SECOND = 500;
const DELETES_IN_FLIGHT = 16;
/** The quota that raises NOSPACE, as a share of the values' size. The index and padding do not count against a quota. */
const QUOTA_SHARE = 0.8;
const DISARM_DEADLINE_MS = 30_000;
const DISARM_POLL_MS = 100;
const PROBE = { key: Buffer.from('/bench/probe'), value: Uint8Array.of(1) };

export function databaseSizeCase(sizes: Sizes, options: KubernetesOptions): BenchCase {
  const settings = settingsOf(sizes.kubernetes, options);
  const keys = Math.round(KEYS * settings.scale);
  return {
    name: 'database-size',
    title: `dbSizeInUse of ${keys.toLocaleString('en')} values after a compaction, with ${settings.churnMs / 1000} s of churn`,
    conditions: conditionsOf(options, ['churnSeconds', 'compactionSeconds']),
    extraTimeMs: settings.churnMs,
    run: async (context) => {
      const results = VALUE_SIZES.map((bytes) =>
        measure(context, settings, resource(namespacedKeys('pods'), bytes, keys)),
      );
      // The runner stops the servers, so no other size may start one after a failure.
      await Promise.allSettled(results);
      return (await Promise.all(results)).flat();
    },
  };
}

async function measure(context: CaseContext, settings: Settings, objects: Resource): Promise<Measurement[]> {
  const dataDir = `data-${objects.valueBytes}`;
  const { quietMs } = settings;
  let server = await context.start({ dataDir, flags: [RAISED_QUOTA_FLAG] });
  await preloadResource(server.port, objects, true);
  const loaded = await withClient(server.port, (client) => compactedSize(client, quietMs));
  await churn(server.port, objects, settings);
  const churned = await withClient(server.port, (client) => compactedSize(client, quietMs));

  // etcd's alarm stays until an operator defragments and disarms it.
  const testsAlarm = context.kind === 'quorate';
  if (testsAlarm) {
    await server.stop();
    const quotaBytes = Math.round(objects.preloaded * objects.valueBytes * QUOTA_SHARE);
    server = await context.start({ dataDir, flags: [`--quota-backend-bytes=${quotaBytes}`] });
  }
  const name = `${objects.valueBytes / 1000} kB`;
  return withClient(server.port, async (client) => {
    if (testsAlarm && (await acceptsPut(client))) throw new Error(`${name}: a put succeeded above the quota`);
    await deleteHalf(client, objects);
    const halved = await compactedSize(client, quietMs);
    return [
      cost(`${name}: after loading`, loaded / MB, 'MB'),
      { ...cost(`${name}: after churn`, churned / MB, 'MB'), headline: true },
      cost(`${name}: after deleting half`, halved / MB, 'MB'),
      cost(`${name}: share left after deleting half`, (100 * halved) / churned, '%'),
      ...(testsAlarm
        ? [cost(`${name}: put still rejected by NOSPACE`, (await alarmClears(client)) ? 0 : 1, 'requests')]
        : []),
    ];
  });
}

/** Guarded updates of random keys, with periodic compactions. */
async function churn(port: number, objects: Resource, { churnMs, compactionMs }: Settings): Promise<void> {
  const random = seededRandom(4);
  const object = (): number => Math.floor(random() * objects.preloaded);
  const schedule = new Schedule([{ resource: objects, perSecond: UPDATES_PER_SECOND, object }]);
  const load = new OpenLoop({ schedule, compactionMs });
  const [tally] = await load.run([port], { warmupMs: 0, durationMs: churnMs }, () => Promise.resolve());
  // The sizes are comparable only if both servers did the same work.
  const errors = [...tally.failures.writes.keys(), ...tally.failures.compactions.keys()];
  if (errors.length > 0) throw new Error(`requests failed during the churn: ${errors.join('; ')}`);
}

async function deleteHalf(client: Client, { keys, preloaded }: Resource): Promise<void> {
  const victims = shuffled(preloaded, seededRandom(5)).slice(0, preloaded >> 1);
  const expected = preloaded - victims.length;
  const deleteSome = async (): Promise<void> => {
    for (let object = victims.pop(); object !== undefined; object = victims.pop()) {
      await client.unary(PATH.deleteRange, encodeDeleteRangeRequest({ key: keys.key(object) }));
    }
  };
  await Promise.all(Array.from({ length: DELETES_IN_FLIGHT }, deleteSome));
  const left = await client.count(keys.range);
  if (left !== expected) throw new Error(`${left} keys after the deletes, not ${expected}`);
}

/** Compacts all history, and returns dbSizeInUse once it stands still. */
async function compactedSize(client: Client, quietMs: number): Promise<number> {
  await client.compact({ revision: await client.revision(), physical: true });
  return steady(async () => {
    // Freed pages may count as free only after a later commit.
    await acceptsPut(client);
    return (await client.status()).dbSizeInUse;
  }, quietMs);
}

async function alarmClears(client: Client): Promise<boolean> {
  const deadlineMs = performance.now() + DISARM_DEADLINE_MS;
  while (!(await acceptsPut(client))) {
    if (performance.now() > deadlineMs) return false;
    await sleep(DISARM_POLL_MS);
  }
  return true;
}

async function acceptsPut(client: Client): Promise<boolean> {
  try {
    await client.put(PROBE);
    return true;
  } catch (error) {
    if (error instanceof CallError && error.text.endsWith('database space exceeded')) return false;
    throw error;
  }
}
