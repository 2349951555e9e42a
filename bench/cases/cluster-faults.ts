/** What clients notice of one bad member while the others form a healthy quorum. */
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeKeyValue } from '#core/mvcc/key-value.ts';
import { type BenchCase, type CaseContext, cost, inPhase, type Measurement } from '../case.ts';
import { failures, writeFigures } from '../kubernetes/figures.ts';
import { Tally } from '../kubernetes/tally.ts';
import type { Client } from '../load/client.ts';
import { KeySpace, seededRandom, VALUE_BYTES, valueOf } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import { SlowSync, SYNC_DELAY_MS } from '../servers/slow-sync.ts';
import { withClient } from './clients.ts';

const KEYS = new KeySpace('/bench/faults/');
const VALUE = valueOf(VALUE_BYTES, seededRandom(6));
const PUT_INTERVAL_MS = 50;
const WRITERS = 20;
const WARMUP_WRITERS = 4;

export const clusterFaultCases: readonly BenchCase[] = [
  ...(['follower', 'leader'] as const).map((role): BenchCase => ({
    name: `slow-disk-${role}`,
    family: 'slow-disk',
    title: `puts while each sync of one ${role} takes ${SYNC_DELAY_MS} ms`,
    isOptIn: role === 'leader',
    run: (context) => slowDisk(context, role),
  })),
  { name: 'leader-kill-writers', title: `kill -9 of the leader under ${WRITERS} writers`, run: killUnderWriters },
];

async function slowDisk(context: CaseContext, role: 'follower' | 'leader'): Promise<Measurement[]> {
  const slowSync = SlowSync.create(context.dir);
  if (typeof slowSync === 'string') {
    console.error(`SKIPPED slow-disk-${role}: ${slowSync}`);
    return [];
  }
  const cluster = await context.startCluster((member) => ({ wrapper: slowSync.wrapper(member) }));
  const [healthy, follower] = (await cluster.followers()) as [Server, Server];
  const slow = role === 'leader' ? await cluster.leader() : follower;
  const through = ({ port }: Server): Promise<Tally> => withClient(port, (client) => pacedPuts(client, context));
  await Promise.all([slow, healthy].map(({ port }) => withClient(port, (client) => warmUp(client, context))));
  const [throughSlow, throughHealthy] = await slowSync.during(cluster.running.indexOf(slow), () =>
    Promise.all([through(slow), through(healthy)]),
  );
  return [
    ...inPhase('slow member', writeFigures(throughSlow)),
    ...inPhase('healthy member', writeFigures(throughHealthy)),
  ];
}

/** The paced puts alone are too few for V8 to compile their path. */
async function warmUp(client: Client, { sizes }: CaseContext): Promise<void> {
  const write = async (_: unknown, writer: number): Promise<void> => {
    for (let n = writer; n < sizes.keys / 4; n += WARMUP_WRITERS) await client.put({ key: KEYS.key(n), value: VALUE });
  };
  await Promise.all(Array.from({ length: WARMUP_WRITERS }, write));
}

/** Sends puts at a fixed interval, without waiting for responses. */
async function pacedPuts(client: Client, { sizes }: CaseContext): Promise<Tally> {
  const tally = new Tally(performance.now() + sizes.warmupMs, sizes.loadMs);
  const puts = Array.from({ length: Math.ceil((sizes.warmupMs + sizes.loadMs) / PUT_INTERVAL_MS) }, async (_, n) => {
    await sleep(n * PUT_INTERVAL_MS);
    await put(client, KEYS.key(n), tally);
  });
  await Promise.all(puts);
  return tally;
}

async function killUnderWriters(context: CaseContext): Promise<Measurement[]> {
  const cluster = await context.startCluster();
  const [leader, followers] = [await cluster.leader(), await cluster.followers()];
  const tally = new Tally(0);
  let isKilled = false;
  const kill = async (): Promise<void> => {
    await sleep(context.sizes.warmupMs);
    await cluster.killMember(leader);
    isKilled = true;
  };
  const writers = Array.from({ length: WRITERS }, (_, n) => {
    const { port } = followers[n % followers.length] as Server;
    return withClient(port, (client) => writeThroughFailover(client, KEYS.key(n), tally, () => isKilled));
  });
  const [slowestMs] = await Promise.all([Promise.all(writers), kill()]);
  return [cost('slowest write', Math.max(...slowestMs), 'ms'), ...failures(tally, 'writes')];
}

/** Writes until a put that was sent after the kill succeeds. Returns the longest wait, failed puts included. */
async function writeThroughFailover(
  client: Client,
  key: Uint8Array,
  tally: Tally,
  isKilled: () => boolean,
): Promise<number> {
  let [sent, acknowledged, slowestMs] = [0, 0, 0];
  for (let isDone = false; !isDone; sent++) {
    const [wasKilled, sentMs] = [isKilled(), performance.now()];
    const succeeded = await put(client, key, tally);
    slowestMs = Math.max(slowestMs, performance.now() - sentMs);
    if (succeeded) acknowledged++;
    else await sleep(PUT_INTERVAL_MS);
    isDone = succeeded && wasKilled;
  }
  const [kv] = (await client.range({ key })).kvs;
  const applied = kv === undefined ? 0 : decodeKeyValue(kv).version;
  if (applied < acknowledged || applied > sent)
    throw new Error(`${applied} puts were applied, of ${sent} sent and ${acknowledged} acknowledged`);
  return slowestMs;
}

/** Returns whether the put succeeded. */
async function put(client: Client, key: Uint8Array, tally: Tally): Promise<boolean> {
  const sentMs = performance.now();
  tally.scheduledWrites++;
  try {
    await client.put({ key, value: VALUE });
    tally.acknowledge(sentMs);
    return true;
  } catch (error) {
    tally.failWith('writes', error);
    return false;
  }
}
