/** What the clients of a memory round do. Each load is that of an ordinary program, in larger numbers than usual. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '#core/base/random.ts';
import {
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
} from '#core/gen/rpc.ts';
import { KVService, MaintenanceService, WatchService } from '#core/gen/services.ts';
import { pick } from '../../support/pick.ts';
import { frame, RETRY_MS, type GrpcConnection, OK } from './clients.ts';
import type { GatewayLoad } from './gateway-thread.ts';

export const PUT: string = KVService.methods.Put.path;
export const RANGE: string = KVService.methods.Range.path;
const VALUE = randomBytes(1e6);

/** The keys that exist before the loads begin: their prefix, their number, and the size of their values. */
export const DATA: readonly (readonly [string, number, number])[] = [
  ['app/', 30, 10_000],
  ['pods/', 1500, 4000],
  ['medium/', 1, 50_000],
  ['large/', 8, 1e6],
];

export interface LoadContext {
  readonly random: SeededRandom;
  readonly isOver: () => boolean;
  /** Each connects to some member. The round closes the connections. */
  readonly connect: (isSlow?: boolean) => GrpcConnection;
  readonly loadGateway: (load: GatewayLoad) => Promise<void>;
  readonly record: (status: string) => void;
}

export function putOf(key: string, bytes: number): Buffer {
  return frame(encodePutRequest({ key: Buffer.from(key), value: VALUE.subarray(0, bytes) }));
}

export function getOf(key: string): Buffer {
  return frame(encodeRangeRequest({ key: Buffer.from(key) }));
}

function rangeOf(prefix: string): { key: Buffer; rangeEnd: Buffer } {
  return { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`) };
}

function listOf(prefix: string): Buffer {
  return frame(encodeRangeRequest(rangeOf(prefix)));
}

async function times(count: number, each: (at: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, at) => each(at)));
}

/** Makes one call after another, and pauses after an error. */
async function repeat({ isOver, record }: LoadContext, call: () => Promise<string>): Promise<void> {
  while (!isOver()) {
    const status = await call();
    record(status);
    if (status !== OK) await sleep(RETRY_MS);
  }
}

/** `clients` connections that each keep `inFlight` equal calls open. */
function callers(
  context: LoadContext,
  clients: number,
  inFlight: number,
  path: string,
  request: Buffer,
  isSlow = false,
): Promise<void> {
  return times(clients, () => {
    const connection = context.connect(isSlow);
    return times(inFlight, () => repeat(context, () => connection.call(path, request)));
  });
}

/** Watchers of a prefix, and the writers that feed them. */
async function watched(context: LoadContext, prefix: string, watchers: number, isSlow: boolean): Promise<void> {
  const request = frame(encodeWatchRequest({ createRequest: { ...rangeOf(prefix), prevKv: true } }));
  await Promise.all([
    times(watchers, async () =>
      context.record(await context.connect(isSlow).call(WatchService.methods.Watch.path, request, false)),
    ),
    callers(context, 1, 4, PUT, putOf(`${prefix}key`, pick(context.random, [1000, 30_000, 1e6]))),
  ]);
}

/** Deletes many large keys, one per call. One watcher gets the previous values at once, and another from the history. */
async function cleanup({ connect, isOver, record }: LoadContext): Promise<void> {
  const [writers, keys] = [4, 256];
  const [writer, watcher] = [connect(), connect()];
  const watch = async (startRevision: number): Promise<void> => {
    const request = encodeWatchRequest({ createRequest: { ...rangeOf('releases/'), prevKv: true, startRevision } });
    record(await watcher.call(WatchService.methods.Watch.path, frame(request), false));
  };
  const live = watch(0);
  await times(writers, async (first) => {
    for (let at = first; at < keys && !isOver(); at += writers)
      record(await writer.call(PUT, putOf(`releases/${at}`, 1e6)));
  });
  await times(keys, async (at) => {
    const request = encodeDeleteRangeRequest({ key: Buffer.from(`releases/${at}`) });
    record(await writer.call(KVService.methods.DeleteRange.path, frame(request)));
  });
  await Promise.all([live, watch(1)]);
}

export const LOADS = {
  'large-writes': (context) =>
    callers(context, pick(context.random, [50, 300]), 1, PUT, putOf('state', pick(context.random, [150_000, 1e6]))),
  'bulk-load': (context) => {
    const connection = context.connect();
    let next = 0;
    const put = (): Promise<string> => connection.call(PUT, putOf(`blob/${next++}`, 1e6));
    return times(pick(context.random, [8, 64]), () => repeat(context, put));
  },
  'small-writes': (context) => callers(context, 20, 200, PUT, putOf('lease', pick(context.random, [300, 10_000]))),
  'large-gets': (context) => callers(context, pick(context.random, [100, 600]), 1, RANGE, getOf('large/0')),
  'many-gets': (context) => callers(context, 4, 1500, RANGE, getOf('medium/0')),
  'batched-gets': (context) => {
    const gets = (length: number): Promise<void> => {
      const success = Array.from({ length }, (_, at) => ({ requestRange: { key: Buffer.from(`large/${at % 8}`) } }));
      return callers(context, 10, 1, KVService.methods.Txn.path, frame(encodeTxnRequest({ success })));
    };
    return times(2, (at) => gets(at === 0 ? 8 : 128));
  },
  lists: (context) => callers(context, 100, 2, RANGE, listOf(pick(context.random, ['pods/', 'large/']))),
  'list-all': (context) =>
    callers(context, 2, 1, RANGE, frame(encodeRangeRequest({ key: Buffer.of(0), rangeEnd: Buffer.of(0) }))),
  'slow-reads': (context) =>
    callers(context, 200, 1, RANGE, pick(context.random, [getOf('large/0'), listOf('pods/')]), true),
  agents: (context) =>
    times(8, async () => {
      for (let i = 0; i < 250 && !context.isOver(); i++)
        context.record(await context.connect().call(RANGE, listOf('app/')));
    }),
  'fan-out': (context) => watched(context, 'config/', pick(context.random, [50, 400]), false),
  'slow-watchers': (context) => watched(context, 'events/', pick(context.random, [50, 400]), true),
  cleanup,
  gateway: (context) => {
    const base64 = (bytes: Buffer | string): string => Buffer.from(bytes).toString('base64');
    const calls = [
      ['/v3/kv/put', { key: base64('json'), value: base64(VALUE) }],
      ['/v3/kv/range', { key: base64('large/0') }],
      ['/v3/kv/range', { key: base64('pods/'), range_end: base64('pods0') }],
    ] as const;
    const [path, request] = pick(context.random, calls);
    const body = Buffer.from(JSON.stringify(request));
    return context.loadGateway({ clients: 150, path, body });
  },
  snapshots: (context) => callers(context, 3, 1, MaintenanceService.methods.Snapshot.path, frame(new Uint8Array())),
} satisfies Record<string, (context: LoadContext) => Promise<void>>;

export type LoadName = keyof typeof LOADS;
