/** The latency of single requests while the members are far apart, at a follower and at the leader. */
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeLeaseKeepAliveResponse, encodeLeaseKeepAliveRequest } from '#core/gen/rpc.ts';
import { type BenchCase, type CaseContext, cost, type Measurement } from '../case.ts';
import { CallError, type Client, PATH } from '../load/client.ts';
import { Watcher } from '../load/watcher.ts';
import { KeySpace, seededRandom, VALUE_BYTES, valueOf } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import { median } from '../statistics.ts';
import { withClient } from './clients.ts';

const KEYS = new KeySpace('/bench/distance/');
const VALUE = valueOf(VALUE_BYTES, seededRandom(1));
const TTL_SECONDS = 600;
/** Sequential requests would be too few for V8 to compile their path. */
const WARMUP_CALLERS = 16;
/** A random pause keeps the requests out of step with the link's ticks and the heartbeats. */
const JITTER_MS = 3;

/** Resolves with the request's latency in milliseconds. */
type Request = () => Promise<number>;

export function distanceCase(roundTripMs: number): BenchCase {
  return {
    name: `distance-${roundTripMs}ms`,
    family: 'distance',
    title: `single requests with members ${roundTripMs} ms apart`,
    run: async (context) => {
      const cluster = await context.startCluster(undefined, roundTripMs);
      const { port } = await cluster.leader();
      const [follower] = (await cluster.followers()) as [Server];
      return withClient(port, (atLeader) =>
        withClient(follower.port, (atFollower) =>
          run(context, roundTripMs, { follower: atFollower, leader: atLeader }),
        ),
      );
    },
  };
}

async function run(
  { sizes }: CaseContext,
  roundTripMs: number,
  clients: Readonly<Record<'follower' | 'leader', Client>>,
): Promise<Measurement[]> {
  let keys = 0;
  const openAll = async (): Promise<(readonly [string, Request])[]> => {
    const byRole = Object.entries(clients).map(async ([role, client]) => {
      const requests = await openRequests(client, clients.leader, [KEYS.key(keys++), KEYS.key(keys++)]);
      return Object.entries(requests).map(([name, request]) => [`${role}: ${name} p50`, request] as const);
    });
    return (await Promise.all(byRole)).flat();
  };
  // quorate observes a new cluster for 2 s before it lets followers commit.
  const warmMs = performance.now() + 2 * sizes.warmupMs;
  const warmUp = async (): Promise<void> => {
    const requests = await openAll();
    while (performance.now() < warmMs) await Promise.all(requests.map(([, request]) => request()));
  };
  await Promise.all(Array.from({ length: WARMUP_CALLERS }, warmUp));

  const random = seededRandom(2);
  const timed = (await openAll()).map(([name, request]) => ({ name, request, tookMs: [] as number[] }));
  for (let sample = 0; sample < sizes.distanceSamples; sample++) {
    for (const { request, tookMs } of timed) {
      // The commit of the previous write must have reached every member.
      await sleep(roundTripMs / 2 + JITTER_MS * (1 + random()));
      tookMs.push(await request());
    }
  }
  return timed.map(({ name, tookMs }) => cost(name, median(tookMs), 'ms'));
}

/** A watch event's delay counts from the moment at which `writer` sends the write. */
async function openRequests(
  client: Client,
  writer: Client,
  [key, watchedKey]: readonly [Uint8Array, Uint8Array],
): Promise<Record<string, Request>> {
  const renew = openRenewals(client, await client.leaseGrant({ TTL: TTL_SECONDS }));
  let event = Promise.withResolvers<number>();
  const watcher = new Watcher(
    client,
    { key: watchedKey },
    { onEvent: () => event.resolve(performance.now()), onFailure: (error) => event.reject(error) },
  );
  // Closing the client ends the watch, when no request waits for it.
  event.promise.catch(() => {});
  await Promise.all([watcher.created, client.put({ key, value: VALUE })]);
  return {
    write: () => timeOf(() => client.put({ key, value: VALUE })),
    read: () =>
      timeOf(async () => {
        if ((await client.range({ key })).count !== 1) throw new Error('a read did not find its key');
      }),
    renewal: () => timeOf(renew),
    'watch event': async () => {
      event = Promise.withResolvers();
      const startMs = performance.now();
      const [arrivedMs, { header }] = await Promise.all([event.promise, writer.put({ key: watchedKey, value: VALUE })]);
      if (watcher.modRevision !== header?.revision)
        throw new Error(`an event of revision ${watcher.modRevision} followed the write of ${header?.revision}`);
      return arrivedMs - startMs;
    },
  };
}

/** Returns a function that renews the lease on one lasting stream, as etcd's clients do. */
function openRenewals(client: Client, id: bigint): () => Promise<void> {
  let response: PromiseWithResolvers<number> | undefined;
  const stream = client.open(PATH.leaseKeepAlive, {
    collect: true,
    onMessage: (message) => response?.resolve(decodeLeaseKeepAliveResponse(message).TTL),
    onEnd: (status, text) => response?.reject(new CallError(PATH.leaseKeepAlive, status, text)),
  });
  return async () => {
    response = Promise.withResolvers();
    client.send(stream, encodeLeaseKeepAliveRequest({ ID: id }));
    const ttl = await response.promise;
    if (ttl !== TTL_SECONDS) throw new Error(`renewed a lease for ${ttl} s, not ${TTL_SECONDS} s`);
  };
}

async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}
