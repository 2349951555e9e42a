/**
 * Floods a store with objects of one custom resource while the Kubernetes load runs, as a faulty controller would.
 * Measures how soon the usage report names the resource, and checks its totals against a full scan.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { prefixEnd, successor } from '#core/base/bytes.ts';
import { Code } from '#core/base/etcd-error.ts';
import { keyOfText } from '#core/base/key-text.ts';
import { decodeAlarmResponse, encodeAlarmRequest } from '#core/gen/rpc.ts';
import { MaintenanceService } from '#core/gen/services.ts';
import { decodeKeyValue } from '#core/mvcc/key-value.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import { decodeJsonMessage, encodeJsonMessage, USAGE_REPORT_PATH } from '#adapters/rpc/services/usage-service.ts';
import { cost, MB, type Measurement } from '../case.ts';
import { withClient } from '../cases/clients.ts';
import { CallError, type Client } from '../load/client.ts';
import { guardedPut, KeySpace } from '../load/workload.ts';
import { failures } from './figures.ts';
import type { OpenLoop } from './open-loop.ts';
import type { FloodSize } from './settings.ts';
import { Tally } from './tally.ts';

export const FLOOD_PREFIX = '/registry/example.com/widgets/';
const MANAGER = 'widget-operator';
/** A million of them do not fit into the default quota beside the 5,000-node cluster. */
const OBJECT_BYTES = 1500;
const OBJECTS_PER_NAMESPACE = 10_000;
const TXNS_IN_FLIGHT = 64;
const RETRY_MS = 100;
const POLL_MS = 500;
/** The load runs in phases of this length until the flood has ended. */
const PHASE_MS = 10_000;
const PAGE_KEYS = 5000;

/** Starts the flood after a warm-up. */
export async function floodFigures(
  port: number,
  load: OpenLoop,
  size: FloodSize,
  warmupMs: number,
): Promise<Measurement[]> {
  const all = new Tally(0);
  const runLoad = async (durationMs: number): Promise<void> => {
    const [tally] = await load.run([port], { warmupMs: 0, durationMs }, () => Promise.resolve());
    all.scheduledWrites += tally.scheduledWrites;
    const { writes } = all.failures;
    for (const [text, count] of tally.failures.writes) writes.set(text, (writes.get(text) ?? 0) + count);
  };
  await runLoad(warmupMs);
  const startMs = performance.now();
  let isFlooding = true;
  const loadMeanwhile = async (): Promise<void> => {
    while (isFlooding) await runLoad(Math.min(PHASE_MS, warmupMs));
  };
  const [rejected, namedMs] = await Promise.all([
    withClient(port, (client) => flood(client, size)).finally(() => (isFlooding = false)),
    withClient(port, (client) => untilNamed(client, () => isFlooding)),
    loadMeanwhile(),
  ]);
  const floodMs = performance.now() - startMs;
  return withClient(port, async (client) => {
    const { alarms } = decodeAlarmResponse(
      await client.unary(MaintenanceService.methods.Alarm.path, encodeAlarmRequest({})),
    );
    return [
      { ...cost('until usage names the resource and its manager', namedMs / 1000, 's'), headline: true },
      cost('until the flood ends', floodMs / 1000, 's'),
      cost('largest deviation from a full scan', await deviationPercent(client), '%'),
      cost('creates that the quota rejected', rejected, 'requests'),
      { name: 'other writes', unit: 'requests', better: 'more', value: all.scheduledWrites },
      ...failures(all, 'writes'),
      cost('alarms', alarms.length, 'times'),
      cost('dbSizeInUse', (await client.status()).dbSizeInUse / MB, 'MB'),
    ];
  });
}

/** Resolves to the number of creates that a prefix quota rejected. NOSPACE ends the run. */
async function flood(client: Client, { objects, batch }: FloodSize): Promise<number> {
  const keys = new KeySpace(FLOOD_PREFIX, (n) => `namespace-${Math.floor(n / OBJECTS_PER_NAMESPACE)}/widget-${n}`);
  const object = { apiVersion: 'example.com/v1', kind: 'Widget', metadata: { managedFields: [{ manager: MANAGER }] } };
  const value = Buffer.from(JSON.stringify(object).padEnd(OBJECT_BYTES));
  let [next, rejected] = [0, 0];
  const create = async (created: readonly Uint8Array[]): Promise<void> => {
    const txns = created.map((key) => guardedPut(key, value, 0));
    try {
      await client.txn({
        compare: txns.flatMap(({ compare = [] }) => compare),
        success: txns.flatMap(({ success = [] }) => success),
      });
    } catch (error) {
      if (!(error instanceof CallError) || error.status < 0) throw error;
      if (error.status === Code.FailedPrecondition) rejected += created.length;
      // An overloaded server times out or has too many requests, and a controller would try again.
      else if (error.status === Code.Unavailable || error.status === Code.Unknown)
        await sleep(RETRY_MS).then(() => create(created));
      else throw error;
    }
  };
  const createAll = async (): Promise<void> => {
    while (next < objects)
      await create(Array.from({ length: Math.min(batch, objects - next) }, () => keys.key(next++)));
  };
  await Promise.all(Array.from({ length: TXNS_IN_FLIGHT }, createAll));
  return rejected;
}

/** Makes the request of `quorate usage`. */
async function usageOf(client: Client): Promise<UsageReport> {
  return decodeJsonMessage(await client.unary(USAGE_REPORT_PATH, encodeJsonMessage({}))) as UsageReport;
}

async function untilNamed(client: Client, isFlooding: () => boolean): Promise<number> {
  const startMs = performance.now();
  do {
    await sleep(POLL_MS);
    const { fastestGrowing } = await usageOf(client);
    if (fastestGrowing?.prefix === FLOOD_PREFIX && fastestGrowing.manager === MANAGER)
      return performance.now() - startMs;
  } while (isFlooding());
  throw new Error(`the usage report never named ${FLOOD_PREFIX}`);
}

/** Compares the keys and live bytes of each resource type, and their totals. No client may write meanwhile. */
async function deviationPercent(client: Client): Promise<number> {
  const { prefixes, total, complete } = await usageOf(client);
  if (!complete || total === undefined) throw new Error('the usage report is incomplete');
  const pairs: [reported: number, scanned: number][] = [
    [total.keys, await client.count({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) })],
  ];
  let scannedBytes = 0;
  for (const { prefix, keys, liveBytes } of prefixes) {
    const scanned = await scan(client, keyOfText(prefix));
    pairs.push([keys, scanned.keys], [liveBytes, scanned.bytes]);
    scannedBytes += scanned.bytes;
  }
  pairs.push([total.liveBytes, scannedBytes]);
  return 100 * Math.max(...pairs.map(([reported, scanned]) => Math.abs(reported - scanned) / Math.max(1, scanned)));
}

async function scan(client: Client, prefix: Uint8Array): Promise<{ keys: number; bytes: number }> {
  const found = { keys: 0, bytes: 0 };
  const rangeEnd = prefixEnd(prefix) as Uint8Array;
  for (let from = prefix; ;) {
    const { kvs, more } = await client.range({ key: from, rangeEnd, limit: PAGE_KEYS });
    for (const { key, value } of kvs.map(decodeKeyValue)) {
      found.keys++;
      found.bytes += key.length + value.length;
      from = successor(key);
    }
    if (!more) return found;
  }
}
