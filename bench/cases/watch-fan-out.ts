/** One key with many watchers: the events per second that reach them, and the delay of each event. */
import { getUint32BE } from '#core/base/bytes.ts';
import { encodePutRequest } from '#core/gen/rpc.ts';
import type { BenchCase, CaseContext, Measurement } from '../case.ts';
import { type Client, PATH } from '../load/client.ts';
import { Latencies } from '../load/latencies.ts';
import { Watcher } from '../load/watcher.ts';
import { KeySpace, VALUE_BYTES } from '../load/workload.ts';
import { withClients } from './clients.ts';

const WATCH_CONNECTIONS = 10;
const PUTS_UNDER_WAY = 16;
const PUTS_MIN = 50;
const PUTS_MAX = 20_000;
/** The total event rate while latency is measured. Both servers sustain it without a backlog. */
const PACED_EVENTS_PER_SECOND = 5000;
const PACED_PUTS_PER_SECOND_MAX = 200;
const ARRIVAL_DEADLINE_MS = 60_000;

const KEY = new KeySpace('/bench/watched/').key(0);

export function watchFanOutCase(watchers: number): BenchCase {
  return {
    name: `watch-${watchers}`,
    title: `events of one key to ${watchers.toLocaleString('en')} watcher${watchers > 1 ? 's' : ''}`,
    run: async (context) => {
      const server = await context.start();
      return withClients(server.port, 1 + Math.min(watchers, WATCH_CONNECTIONS), (clients) =>
        run(context, clients, watchers),
      );
    },
  };
}

async function run({ sizes }: CaseContext, clients: readonly Client[], count: number): Promise<Measurement[]> {
  const [writer, ...readers] = clients as [Client, ...Client[]];
  const arrivals = new Arrivals();
  const watchers = Array.from({ length: count }, (_, i) => {
    return new Watcher(
      readers[i % readers.length] as Client,
      { key: KEY },
      {
        onEvent: (kv, head) => arrivals.arrived(getUint32BE(kv, head.valueStart)),
        onFailure: (error) => arrivals.fail(error),
      },
    );
  });
  await Promise.all(watchers.map((watcher) => watcher.created));

  const puts = Math.min(PUTS_MAX, Math.max(PUTS_MIN, Math.round(sizes.fanOutEvents / count)));
  // Warm up with a burst, because a low rate would not trigger JIT compilation.
  await burst(writer, arrivals, count, puts);
  const latencies = await paced(writer, arrivals, count, sizes.warmupMs + sizes.loadMs);
  const perSecond = await burst(writer, arrivals, count, puts);
  return [
    { name: 'rate of events', unit: '/s', better: 'more', value: perSecond, headline: true },
    { name: 'event p50', unit: 'ms', better: 'less', value: latencies.percentileMs(50) },
    { name: 'event p99', unit: 'ms', better: 'less', value: latencies.percentileMs(99) },
  ];
}

/** Puts at a fixed rate, and measures the delay of each event at each watcher. */
async function paced(writer: Client, arrivals: Arrivals, watchers: number, durationMs: number): Promise<Latencies> {
  const perSecond = Math.min(PACED_PUTS_PER_SECOND_MAX, Math.max(1, PACED_EVENTS_PER_SECOND / watchers));
  const intervalMs = 1000 / perSecond;
  const puts = Math.max(3, Math.floor(durationMs / intervalMs));
  const latencies = new Latencies();
  const all = arrivals.expect(puts * watchers, (sequence) =>
    latencies.recordMs(performance.now() - (sentMs[sequence] ?? NaN)),
  );
  const sentMs: number[] = [];
  const startMs = performance.now();
  const replies: Promise<unknown>[] = [];
  for (let i = 0; i < puts; i++) {
    const dueMs = startMs + i * intervalMs;
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
    sentMs.push(performance.now());
    replies.push(write(writer, i));
  }
  await Promise.all([all, ...replies]);
  return latencies;
}

/** Puts as fast as possible, and returns the events per second until the last one has arrived. */
async function burst(writer: Client, arrivals: Arrivals, watchers: number, puts: number): Promise<number> {
  const events = puts * watchers;
  const all = arrivals.expect(events, () => {});
  let next = 0;
  const startMs = performance.now();
  const write1 = async (): Promise<void> => {
    while (next < puts) await write(writer, next++);
  };
  await Promise.all([all, ...Array.from({ length: PUTS_UNDER_WAY }, write1)]);
  return (events / (performance.now() - startMs)) * 1000;
}

/** The value begins with the number of the put in its part of the run. */
async function write(writer: Client, sequence: number): Promise<void> {
  const value = Buffer.alloc(VALUE_BYTES, 0x78);
  value.writeUInt32BE(sequence);
  await writer.unary(PATH.put, encodePutRequest({ key: KEY, value }));
}

/** The events that the watchers still expect. */
class Arrivals {
  #missing = 0;
  #onEvent: (sequence: number) => void = () => {};
  #settle: { resolve: () => void; reject: (error: Error) => void } | undefined;

  expect(events: number, onEvent: (sequence: number) => void): Promise<void> {
    this.#missing = events;
    this.#onEvent = onEvent;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        reject(new Error(`${this.#missing} of ${events} events did not arrive`));
      }, ARRIVAL_DEADLINE_MS);
      this.#settle = {
        resolve: () => {
          clearTimeout(timer);
          resolve();
        },
        reject: (error) => {
          clearTimeout(timer);
          reject(error);
        },
      };
    });
  }

  arrived(sequence: number): void {
    this.#onEvent(sequence);
    this.#missing--;
    if (this.#missing === 0) this.#settle?.resolve();
    else if (this.#missing < 0) this.fail(new Error('more events than puts'));
  }

  fail(error: Error): void {
    this.#settle?.reject(error);
  }
}
