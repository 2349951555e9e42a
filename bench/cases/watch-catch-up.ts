/** Watchers that start at an old revision: how fast they catch up, and the latency of puts meanwhile. */
import { decodeWatchResponse, encodePutRequest, encodeWatchRequest } from '#core/gen/rpc.ts';
import type { BenchCase } from '../case.ts';
import { CallError, type Client, PATH } from '../load/client.ts';
import { grpcFrame } from '../load/grpc-frame.ts';
import { unaryLoad } from '../load/h2load-output.ts';
import { h2load } from '../load/h2load.ts';
import { preload } from '../load/preload.ts';
import { KeySpace, OBJECT_BYTES, seededRandom, valueOf } from '../load/workload.ts';
import { percentile } from '../statistics.ts';
import { withClients } from './clients.ts';
import { PODS } from './list.ts';

const WATCHERS = 10;
/** Outside the watched prefix. */
const WRITTEN = new KeySpace('/registry/leases/node-').key(0);

export const watchCatchUpCase: BenchCase = {
  name: 'watch-catch-up',
  title: `${WATCHERS} watchers that begin before 100,000 objects of 1 kB were written, again and again`,
  run: async (context) => {
    const { sizes, dir } = context;
    const { port } = await context.start();
    const objects = sizes.pauses.keys;
    await preload(port, { keys: PODS, count: objects, valueBytes: OBJECT_BYTES });
    return withClients(port, WATCHERS, async (clients) => {
      await Promise.all(clients.map((client) => catchUp(client, objects)));
      const startMs = performance.now();
      const puts = h2load({
        port,
        path: PATH.put,
        body: grpcFrame(encodePutRequest({ key: WRITTEN, value: valueOf(OBJECT_BYTES, seededRandom(5)) })),
        connections: 1,
        streamsPerConnection: 1,
        dir,
        amount: { durationMs: sizes.loadMs },
      });
      let events = 0;
      const again = async (client: Client): Promise<void> => {
        while (performance.now() - startMs < sizes.loadMs) {
          await catchUp(client, objects);
          events += objects;
        }
      };
      await Promise.all(clients.map(again));
      const perSecond = (events * 1000) / (performance.now() - startMs);
      const { latenciesMs } = unaryLoad((await puts).log);
      return [
        { name: 'rate of events', unit: '/s', better: 'more', value: perSecond, headline: true },
        { name: 'put p50 meanwhile', unit: 'ms', better: 'less', value: percentile(latenciesMs, 50) },
        { name: 'put p99 meanwhile', unit: 'ms', better: 'less', value: percentile(latenciesMs, 99) },
      ];
    });
  },
};

/** Resolves when a watch from the first revision has received this many events. */
function catchUp(client: Client, expected: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let missing = expected;
    const stream = client.open(PATH.watch, {
      collect: true,
      onMessage: (message) => {
        const { canceled, events } = decodeWatchResponse(message);
        missing -= events.length;
        if (canceled || missing < 0) reject(new Error(canceled ? 'a watch was cancelled' : 'more events than objects'));
        if (missing !== 0) return;
        client.connection.cancel(stream);
        resolve();
      },
      onEnd: (status, text) => reject(new CallError(PATH.watch, status, text)),
    });
    client.send(stream, encodeWatchRequest({ createRequest: { ...PODS.range, startRevision: 1 } }));
  });
}
