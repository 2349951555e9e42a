/** LISTs as Kubernetes API servers make them, sent sequentially on each connection by h2load. */
import {
  decodeRangeResponse,
  encodeRangeRequest,
  type RangeRequestInit,
  SortOrder,
  SortTarget,
} from '#core/gen/rpc.ts';
import type { BenchCase, CaseContext, Measurement } from '../case.ts';
import { Client, PATH } from '../load/client.ts';
import { GRPC_PREFIX_BYTES, grpcFrame } from '../load/grpc-frame.ts';
import { h2load, type H2loadRun } from '../load/h2load.ts';
import { unaryLoad } from '../load/h2load-output.ts';
import { preload } from '../load/preload.ts';
import { KeySpace, OBJECT_BYTES } from '../load/workload.ts';
import { percentile } from '../statistics.ts';
import { requestsFor } from './settle.ts';

export const PODS = new KeySpace('/registry/pods/default/pod-');
const PAGE = 500;
/** About the size of a real pod. LMDB stores such a value in overflow pages, which take a different read path. */
const LARGE_OBJECT_BYTES = 5 * OBJECT_BYTES;

export const listCases: readonly BenchCase[] = [
  {
    name: 'list-page',
    title: `LIST of the first ${PAGE} of 10,000 objects of 1 kB`,
    run: (context) => run(context, PAGE, 1),
  },
  {
    name: 'list-all',
    title: 'LIST of 10,000 objects of 1 kB',
    run: (context) => run(context, 0, 1),
  },
  {
    name: 'list-all-4',
    title: 'LISTs of 10,000 objects of 1 kB by four clients',
    run: (context) => run(context, 0, 4),
  },
  {
    name: 'list-large',
    title: 'LIST of 10,000 objects of 5 kB',
    run: (context) => run(context, 0, 1, { valueBytes: LARGE_OBJECT_BYTES }),
  },
  {
    name: 'list-scattered',
    title: 'LIST of 10,000 objects of 1 kB that were written in no order',
    run: (context) => run(context, 0, 1, { isScattered: true }),
  },
  {
    name: 'list-scattered-page-4',
    title: `LISTs of the first ${PAGE} of 10,000 objects of 1 kB that were written in random order, by four clients`,
    run: (context) => run(context, PAGE, 4, { isScattered: true }),
  },
  {
    name: 'list-stream',
    title: 'RangeStream of 10,000 objects of 1 kB that were written in no order',
    run: async (context) => {
      if (context.kind === 'quorate' || !/^3\.[0-6]\./.test(context.versionOf('etcd') ?? '')) {
        return run(context, 0, 1, { isScattered: true, isStream: true });
      }
      console.error('list-stream is skipped on etcd: it has RangeStream from 3.7 on');
      return [];
    },
  },
  {
    name: 'list-sorted',
    title: 'LIST of 10,000 objects of 1 kB, sorted by value',
    run: (context) => run(context, 0, 1, { sortTarget: SortTarget.VALUE, sortOrder: SortOrder.ASCEND }),
  },
];

interface Variant extends RangeRequestInit {
  readonly valueBytes?: number;
  readonly isScattered?: boolean;
  readonly isStream?: boolean;
}

async function run(
  context: CaseContext,
  limit: number,
  connections: number,
  { valueBytes = OBJECT_BYTES, isScattered = false, isStream = false, ...order }: Variant = {},
): Promise<Measurement[]> {
  const { sizes } = context;
  const server = await context.start();
  await preload(server.port, { keys: PODS, count: sizes.listObjects, valueBytes, isScattered });
  const request: RangeRequestInit = { ...PODS.range, ...order, limit };
  const message = encodeRangeRequest(request);
  const client = await Client.open(server.port);
  const sample = await client.unary(PATH.range, message);
  const path = isStream ? PATH.rangeStream : PATH.range;
  const reply = await client.drain(path, message);
  client.close();
  if (reply.bytes < sample.length) throw new Error(`${path}: ${reply.bytes} bytes, where a LIST has ${sample.length}`);
  const { kvs, count } = decodeRangeResponse(sample);
  const expected = limit === 0 ? sizes.listObjects : Math.min(limit, sizes.listObjects);
  if (kvs.length !== expected || count !== sizes.listObjects) {
    throw new Error(`a LIST of ${kvs.length} of ${count} objects, not of ${expected} of ${sizes.listObjects}`);
  }

  const load: H2loadRun = {
    port: server.port,
    path,
    body: grpcFrame(message),
    connections,
    streamsPerConnection: 1,
    dir: context.dir,
    amount: { durationMs: sizes.warmupMs },
  };
  const requests = requestsFor(await h2load(load), load, sizes.loadMs);
  const before = await server.mainThreadSeconds();
  const { summary, log } = await h2load({ ...load, amount: { requests } });
  const after = await server.mainThreadSeconds();
  const perList = (name: string, seconds: number): Measurement => ({
    name,
    unit: 'ms',
    better: 'less',
    value: (seconds * 1000) / requests,
  });
  const expectedBytes = requests * (reply.messages * GRPC_PREFIX_BYTES + reply.bytes);
  if (summary.dataBytes !== expectedBytes) {
    throw new Error(`${summary.dataBytes} bytes of replies, not ${expectedBytes}`);
  }
  const { perSecond, latenciesMs } = unaryLoad(log);
  return [
    { name: 'rate', unit: '/s', better: 'more', value: perSecond, headline: true },
    { name: 'p50', unit: 'ms', better: 'less', value: percentile(latenciesMs, 50) },
    { name: 'p99', unit: 'ms', better: 'less', value: percentile(latenciesMs, 99) },
    // A server without such a thread may have an unrelated thread with that number.
    ...(server.kind === 'quorate' && limit === 0
      ? [
          perList('main thread per LIST', after.all - before.all),
          perList('of it in the kernel', after.system - before.system),
        ]
      : []),
  ];
}
