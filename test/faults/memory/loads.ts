/** What the clients of a memory round do. Each load is that of an ordinary program, in larger numbers than usual. */
import { decodeEvent, EventType } from '#core/gen/mvccpb.ts';
import {
  CompareTarget,
  decodeWatchResponse,
  encodeDeleteRangeRequest,
  encodeRangeRequest,
  encodeTxnRequest,
} from '#core/gen/rpc.ts';
import { KVService, MaintenanceService } from '#core/gen/services.ts';
import { pick } from '../../support/pick.ts';
import {
  callers,
  DELETE,
  getOf,
  insist,
  inTurn,
  type Keys,
  listOf,
  type Load,
  type LoadContext,
  PUT,
  putOf,
  RANGE,
  repeat,
  times,
  TXN,
  VALUE,
  WATCH,
  watchOf,
} from './calls.ts';
import { frame, OK, type Pace } from './clients.ts';
import { RECOVERY_MS } from './cluster.ts';

/** Every round has these keys. */
export const DATA: readonly Keys[] = [
  ['app/', 30, 10_000],
  ['pods/', 1500, 4000],
  ['medium/', 1, 50_000],
  ['large/', 8, 1e6],
];

/** Watchers of a prefix, and the writers that feed them. */
function watched(context: LoadContext, prefix: string, watchers: number, pace: Pace): Promise<void> {
  for (let i = 0; i < watchers; i++)
    void context.connect(pace).call(WATCH, watchOf(prefix), { isOpen: true }).then(context.record);
  // Each write leaves work for every watcher, so a control with slower writes would get a lighter load.
  const writing = { ...context, isOver: () => context.isOver() && !context.isBehind() };
  return callers(writing, 1, 4, PUT, putOf(`${prefix}key`, pick(context.random, [1000, 30_000, 1e6])));
}

/**
 * Deletes many large keys, one per call. One watcher gets the previous values at once, and another from the history.
 * The load ends only when both have all of them.
 */
async function cleanup(context: LoadContext): Promise<void> {
  const keys = 256;
  const [writer, watcher] = [context.connect(), context.connect()];
  const watch = async (startRevision: number): Promise<void> => {
    let deleted = 0;
    const onMessage = (message: Buffer): string | undefined => {
      const { events, canceled, cancelReason } = decodeWatchResponse(message);
      for (const { type, prevKv } of events.map(decodeEvent))
        if (type === EventType.DELETE && (prevKv?.length ?? 0) > 1e6) deleted++;
      if (canceled) return cancelReason;
      return deleted === keys ? OK : undefined;
    };
    const options = { isOpen: true, deadlineMs: 2 * RECOVERY_MS, onMessage };
    const status = await watcher.call(WATCH, watchOf('releases/', startRevision), options);
    if (deleted < keys) throw new Error(`a watcher got ${deleted} of ${keys} deleted values: ${status}`);
  };
  const write = async (): Promise<void> => {
    await inTurn(keys, 4, (at) => insist(context, () => writer.call(PUT, putOf(`releases/${at}`, 1e6))));
    await times(keys, (at) => {
      const request = frame(encodeDeleteRangeRequest({ key: Buffer.from(`releases/${at}`) }));
      return insist(context, () => writer.call(DELETE, request));
    });
  };
  await Promise.all([watch(0), write().then(() => watch(1))]);
}

export const CROWDS = {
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
  // Each update of a large object has lost a race, and returns the current value.
  conflicts: (context) => {
    const key = Buffer.from('large/0');
    const compare = [{ key, target: CompareTarget.MOD, modRevision: 1 }];
    const request = encodeTxnRequest({
      compare,
      success: [{ requestPut: { key } }],
      failure: [{ requestRange: { key } }],
    });
    return callers(context, 400, 1, TXN, frame(request), 'slow');
  },
  lists: (context) => callers(context, 100, 2, RANGE, listOf(pick(context.random, ['pods/', 'large/']))),
  'list-all': (context) =>
    callers(context, 2, 1, RANGE, frame(encodeRangeRequest({ key: Buffer.of(0), rangeEnd: Buffer.of(0) }))),
  'slow-reads': (context) =>
    callers(context, 200, 1, RANGE, pick(context.random, [getOf('large/0'), listOf('pods/')]), 'slow'),
  agents: (context) =>
    times(8, async () => {
      for (let i = 0; i < 250 && !context.isOver(); i++)
        context.record(await context.connect().call(RANGE, listOf('app/')));
    }),
  'fan-out': (context) => watched(context, 'config/', pick(context.random, [50, 400]), 'fast'),
  'slow-watchers': (context) => watched(context, 'events/', pick(context.random, [50, 400]), 'slow'),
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
} satisfies Record<string, Load>;
