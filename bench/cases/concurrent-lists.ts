/** LISTs of several clients at once, by the number of reader threads and under a container's memory limit. */
import { mkdtempSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeRangeRequest } from '#core/gen/rpc.ts';
import { type BenchCase, type CaseContext, cost, type Measurement } from '../case.ts';
import { Client, PATH } from '../load/client.ts';
import { grpcFrame } from '../load/grpc-frame.ts';
import { h2load } from '../load/h2load.ts';
import { preload } from '../load/preload.ts';
import { OBJECT_BYTES } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';
import { withLimit } from './limited.ts';
import { PODS } from './list.ts';

/** quorate serves identical concurrent ranges from one read, which distinct ranges prevent. */
const LOADS = [
  { name: '1 client', clients: 1, ranges: 1 },
  { name: '4 clients', clients: 4, ranges: 1 },
  { name: '16 clients', clients: 16, ranges: 1 },
  { name: '4 clients, distinct ranges', clients: 4, ranges: 4 },
] as const;
const READER_THREADS = [0, 1, 2, 4, 8].filter((count) => count <= availableParallelism());
const LIMITS_MB = [192, 384, 768];
const LIMITED_CLIENTS = 4;
/** A killed server's connections end before its exit is reported. */
const EXIT_MS = 500;

export const concurrentListCases: readonly BenchCase[] = [
  ...READER_THREADS.map((threads): BenchCase => ({
    name: `lists-readers-${threads}`,
    family: 'lists',
    title: `concurrent LISTs of 10,000 objects of 1 kB, quorate with --reader-threads=${threads}`,
    isOptIn: true,
    run: (context) => byClients(context, threads),
  })),
  ...LIMITS_MB.map((limit): BenchCase => ({
    name: `lists-memory-${limit}`,
    family: 'lists',
    title: `LISTs of 30,000 objects of 1 kB by ${LIMITED_CLIENTS} clients, with ${limit} MB of memory`,
    isOptIn: true,
    run: (context) => withLimit({ memoryBytes: limit * 1024 ** 2 }, (wrapper) => underLimit(context, wrapper)),
  })),
];

async function byClients(context: CaseContext, threads: number): Promise<Measurement[]> {
  const { kind, sizes, dir } = context;
  const server = await context.start({ flags: kind === 'quorate' ? [`--reader-threads=${threads}`] : [] });
  await fill(context, server, sizes.listObjects);
  const measurements: Measurement[] = [];
  for (const { name, clients, ranges } of LOADS) {
    const before = await server.mainThreadSeconds();
    const runs = Array.from({ length: ranges }, (_, at) =>
      h2load({
        port: server.port,
        path: PATH.range,
        // A limit above the number of objects changes only the request.
        body: grpcFrame(encodeRangeRequest({ ...PODS.range, limit: ranges === 1 ? 0 : 2 * sizes.listObjects + at })),
        connections: clients / ranges,
        streamsPerConnection: 1,
        dir: mkdtempSync(join(dir, 'load-')),
        amount: { durationMs: sizes.loadMs },
        isLogged: false,
      }),
    );
    const lists = (await Promise.all(runs)).reduce((sum, { summary }) => sum + summary.succeeded, 0);
    const mainThreadMs = ((await server.mainThreadSeconds()).all - before.all) * 1000;
    measurements.push(rate(name, lists, sizes.loadMs));
    if (kind === 'quorate' && lists > 0)
      measurements.push(cost(`${name}: main thread per LIST`, mainThreadMs / lists, 'ms'));
  }
  return measurements;
}

/** A server that dies under the limit is a result of this case, not a failure. */
async function underLimit(context: CaseContext, wrapper: readonly string[]): Promise<Measurement[]> {
  const { listObjects, loadMs } = context.sizes;
  const server = await context.start({ wrapper });
  try {
    await fill(context, server, 3 * listObjects);
    const [request, startMs] = [encodeRangeRequest(PODS.range), performance.now()];
    let lists = 0;
    const list = async (): Promise<void> => {
      const client = await Client.open(server.port);
      for (; performance.now() < startMs + loadMs; lists++) await client.drain(PATH.range, request);
      client.close();
    };
    await Promise.all(Array.from({ length: LIMITED_CLIENTS }, list));
    return [rate('rate', lists, performance.now() - startMs), cost('killed', 0, 'times')];
  } catch (error) {
    await sleep(EXIT_MS);
    if (server.running) throw error;
    return [cost('killed', 1, 'times')];
  } finally {
    await server.kill();
  }
}

async function fill({ sizes }: CaseContext, { port }: Server, count: number): Promise<void> {
  await preload(port, { keys: PODS, count, valueBytes: OBJECT_BYTES });
  await sleep(sizes.warmupMs);
}

function rate(name: string, count: number, ms: number): Measurement {
  return { name, unit: '/s', better: 'more', value: (count * 1000) / ms };
}
