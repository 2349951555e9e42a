/**
 * Loads of single programs. Crowds mostly get the controls killed, which excuses any refusal. These loads grow with the
 * memory limit instead, so that a control has a chance to serve them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeWatchResponse, encodeRangeRequest } from '#core/gen/rpc.ts';
import {
  insist,
  inTurn,
  type Keys,
  listOf,
  type Load,
  type LoadContext,
  PUT,
  putOf,
  RANGE,
  rangeOf,
  times,
  WATCH,
  watchOf,
} from './calls.ts';
import { frame, type GrpcConnection, OK } from './clients.ts';
import { RECOVERY_MS } from './cluster.ts';

const ETCDCTL_DEADLINE_MS = 5000;

function endAtFirstEvent(message: Buffer): string | undefined {
  const { events, canceled, cancelReason } = decodeWatchResponse(message);
  if (canceled) return cancelReason;
  return events.length > 0 ? OK : undefined;
}

/** `count` is for 512 MiB. */
function scaled(count: number, memoryMib: number): number {
  return Math.round((count * Math.min(memoryMib, 1024)) / 512);
}

/** kube-apiserver fills its cache, in pages of 10,000 objects. */
async function hugeList({ connect, record }: LoadContext): Promise<void> {
  record(await connect().call(RANGE, frame(encodeRangeRequest({ ...rangeOf('secrets/'), limit: 10_000 }))));
}

/** APISIX reads all its routes in one request. */
function gatewayList({ loadGateway }: LoadContext): Promise<void> {
  const body = Buffer.from(JSON.stringify({ key: btoa('routes/'), range_end: btoa('routes0') }));
  return loadGateway({ clients: 1, path: '/v3/kv/range', body, isOnce: true });
}

/** A mirror at another site reads a large range, while etcdctl lists 2 MB again and again. */
async function distantReader({ connect, isOver, record }: LoadContext): Promise<void> {
  const mirror = connect('distant').call(RANGE, listOf('mirrored/'), { deadlineMs: RECOVERY_MS }).then(record);
  const local = connect();
  while (!isOver()) {
    await sleep(500);
    record(await local.call(RANGE, listOf('pods/1'), { deadlineMs: ETCDCTL_DEADLINE_MS }));
  }
  await mirror;
}

/** API servers hold a connection and a watch for each resource type. Each watch must deliver an event. */
async function manyConnections(context: LoadContext): Promise<void> {
  const { connect, memoryMib, record } = context;
  const watches: Promise<void>[] = [];
  const watch = (connection: GrpcConnection): Promise<void> => {
    const created = Promise.withResolvers<void>();
    const onMessage = (message: Buffer): string | undefined => {
      created.resolve();
      return endAtFirstEvent(message);
    };
    const ended = connection.call(WATCH, watchOf('types/'), { isOpen: true, deadlineMs: RECOVERY_MS, onMessage });
    watches.push(ended.then(record).then(created.resolve));
    return created.promise;
  };
  const writer = connect();
  // Without an open call, a proxy would give the writer's connection to another client.
  await watch(writer);
  await inTurn(scaled(2400, memoryMib) - 1, 16, () => watch(connect()));
  await insist(context, () => writer.call(PUT, putOf('types/key', 100)));
  await Promise.all(watches);
}

/** One connection writes many large values at once. */
async function writeBurst({ connect, memoryMib, record }: LoadContext): Promise<void> {
  const connection = connect();
  record(await connection.call(PUT, putOf('burst', 100)));
  await times(scaled(70, memoryMib), (at) =>
    connection.call(PUT, putOf(`burst/${at}`, 1e6), { isInterleaved: true }).then(record),
  );
}

/** Many connections write at once. Each has written before, so the kernel has enlarged its socket buffer. */
async function warmWriters({ connect, record }: LoadContext): Promise<void> {
  const request = putOf('state', 1e6);
  const connections: GrpcConnection[] = [];
  await inTurn(300, 8, async () => {
    const connection = connect();
    connections.push(connection);
    record(await connection.call(PUT, request));
  });
  await Promise.all(connections.map((connection) => connection.call(PUT, request).then(record)));
}

/** A watch of a quiet prefix resumes at an old revision. The history since then has only large values of other keys. */
async function resumedWatch(context: LoadContext): Promise<void> {
  const connection = context.connect();
  await insist(context, () => connection.call(PUT, putOf('quiet/key', 100)));
  const options = { isOpen: true, deadlineMs: RECOVERY_MS, onMessage: endAtFirstEvent };
  context.record(await connection.call(WATCH, watchOf('quiet/', 1), options));
}

/** Clients behind a narrow link list 2.4 or 6 MB at once. Each has another limit, so that no two share a response. */
function slowLists({ connect, memoryMib, record }: LoadContext): Promise<void> {
  return times(scaled(30, memoryMib), (at) => {
    const request = encodeRangeRequest({ ...rangeOf(at % 2 === 0 ? 'pods/' : 'pods/1'), limit: 10_000 + at });
    return connect('slow').call(RANGE, frame(request)).then(record);
  });
}

/** Gateway watchers stop, and 4 MB of events each stay in their socket buffers. The probes must not pay for that. */
async function stoppedWatchers(context: LoadContext): Promise<void> {
  const { connect, freezeGateway, isOver, memoryMib, record } = context;
  const body = JSON.stringify({ create_request: { key: btoa('stopped') } });
  await times(scaled(28, memoryMib), () => freezeGateway('/v3/watch', body).then(record));
  const writer = connect();
  await inTurn(200, 8, () => insist(context, () => writer.call(PUT, putOf('stopped', 20_000))));
  while (!isOver()) await sleep(200);
}

export const PROGRAMS = {
  'huge-list': hugeList,
  'gateway-list': gatewayList,
  'distant-reader': distantReader,
  'many-connections': manyConnections,
  'write-burst': writeBurst,
  'warm-writers': warmWriters,
  'resumed-watch': resumedWatch,
  'slow-lists': slowLists,
  'stopped-watchers': stoppedWatchers,
} satisfies Record<string, Load>;

/** The keys that a load needs beyond those of every round. */
export function keysOf(load: string, memoryMib: number): Keys[] {
  if (load === 'huge-list') return [['secrets/', scaled(1400, memoryMib), 100_000]];
  if (load === 'resumed-watch') return [['busy/', scaled(600, memoryMib), 1e6]];
  if (load === 'gateway-list') return [['routes/', scaled(50_000, memoryMib), 800]];
  return load === 'distant-reader' ? [['mirrored/', scaled(1000, memoryMib), 80_000]] : [];
}
