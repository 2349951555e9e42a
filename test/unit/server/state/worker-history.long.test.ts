/** The watch hub sends the same events from worker threads and its index of missed events as from the store alone. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { fromBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { decodeEvent, decodeKeyValue } from '#core/gen/mvccpb.ts';
import { packedState } from '#core/mvcc/packed-layer.ts';
import { WorkerHistory, type WorkerHistoryDeps } from '#server/state/worker-history.ts';
import { WatchSource } from '#server/state/watch-source.ts';
import { encodeHistory, type HistoryQuery } from '#core/watch/encoded-history.ts';
import { DEFAULT_WATCH_HUB_OPTIONS, WatchHub } from '#core/watch/watch-hub.ts';
import { KEYS, pick, StoreRig } from '../../../model/mvcc-rig.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { createRequest, eventsOf, RecordingSink } from '../../core/watch/world.ts';

const SEEDS = 80;
const STEPS = 120;
const HEADERS = { clusterId: 1n, memberId: 2n, raftTerm: 3, leaderId: 2n };
const OPTIONS = { ...DEFAULT_WATCH_HUB_OPTIONS, revisionEventsMax: 4, missedIndexBytesMax: 16_384 };
/** No watcher starts below this revision, so compactions below it remove no event or previous value that one needs. */
const FIRST_START = 12;
const COMPACTIONS_MAX = FIRST_START - 1;

class Threads {
  readonly clock = new ManualClock();
  readonly rig = StoreRig.inMemory();
  readonly history: WorkerHistory;
  readonly hub: WatchHub;
  reads = 0;
  failures = 0;
  wakes = 0;
  /** Reads that no worker has started yet. */
  held: (() => void)[] = [];
  isBusy = false;
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
    const { clock, rig } = this;
    const readers = { keysMin: random.below(20) - 1, readHistory: (query: HistoryQuery) => this.#read(query) };
    const logger = { warn: () => this.failures++ };
    const parts = { clock, jobs: { isStopped: false }, logger, readers, store: rig.store };
    const wake = (): number => this.wakes++;
    this.history = new WorkerHistory(parts as unknown as WorkerHistoryDeps, wake);
    this.hub = new WatchHub(new WatchSource(rig.store, this.history), HEADERS, OPTIONS, wake);
  }

  release(): void {
    for (const go of this.held.splice(0)) go();
  }

  #read(query: HistoryQuery): ReturnType<WorkerHistoryDeps['readers']['readHistory']> {
    if (this.#random.below(6) === 0) return undefined;
    const isFailure = this.#random.below(8) === 0;
    const view = this.rig.backend.view();
    this.reads++;
    const scheduled = this.isBusy ? new Promise<void>((resolve) => this.held.push(resolve)) : setImmediate();
    return scheduled.then(() => {
      const history = encodeHistory(packedState(view, []), query);
      view.close();
      if (isFailure) throw new Error('a thread that ended');
      return history;
    });
  }
}

test.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
  'watchers get the same events from worker threads as from the main thread, seed %i',
  async (seed) => {
    const random = new SeededRandom(seed);
    const threads = new Threads(random);
    const { rig, clock } = threads;
    const { store } = rig;
    const plain = new WatchHub(
      new WatchSource(store, undefined),
      HEADERS,
      { ...OPTIONS, missedIndexBytesMax: 0 },
      () => {},
    );
    const hubs = [threads.hub, plain];
    const sinks = hubs.map(() => new RecordingSink());
    const streams = hubs.map((hub, i) => hub.openStream(sinks[i]!));
    const ids: bigint[] = [];
    for (let step = 0; step < STEPS; step++) {
      const choice = random.below(12);
      if (choice === 0 && store.currentRev > FIRST_START) {
        const request = createRequest({
          key: fromBinaryString(pick(random, KEYS)),
          rangeEnd: fromBinaryString(pick(random, ['', '\0', '\xff'])),
          startRevision: FIRST_START + random.below(store.currentRev - FIRST_START + 1),
          prevKv: random.below(2) === 0,
          filters: pick(random, [[], [], [0], [1]]),
          watchId: BigInt(step + 1),
        });
        for (const stream of streams) stream.request(request);
        ids.push(BigInt(step + 1));
      } else if (choice === 1) threads.hub.catchUp(1 + random.below(20));
      else if (choice === 2) await setImmediate();
      else if (choice === 3) rig.beginFlush();
      else if (choice === 4) rig.endFlush();
      else if (choice === 5) {
        if (random.below(10) === 0) clock.advance(10_000);
        threads.isBusy = random.below(4) === 0;
        if (!threads.isBusy) threads.release();
      } else if (choice === 6 && store.compactRev < COMPACTIONS_MAX && store.currentRev > FIRST_START) {
        const from = Math.max(store.compactRev, 0) + 1;
        store.compact(from + random.below(COMPACTIONS_MAX - from + 1));
        store.compactionJob()?.close();
      } else {
        const txn = store.begin();
        for (let ops = random.below(6); ops >= 0; ops--) {
          const key = fromBinaryString(pick(random, KEYS));
          if (random.below(4) === 0) txn.deleteRange(key, fromBinaryString(''));
          else txn.put(key, new Uint8Array(random.below(300)).fill(step), 0n);
        }
        const before = store.currentRev;
        const events = txn.end();
        if (store.currentRev > before) for (const hub of hubs) hub.notify(store.currentRev, events);
      }
    }
    threads.isBusy = false;
    threads.release();
    for (const hub of hubs) {
      for (let iterations = 0; hub.behind; iterations++) {
        expect(iterations).toBeLessThan(10_000);
        if (!hub.catchUp(20)) await setImmediate();
      }
    }
    for (const id of ids) {
      const [fromWorkers, fromMainThread] = sinks.map((sink) => eventsOf({ sink }, id));
      expect(fromWorkers, `watch ${id}`).toEqual(fromMainThread);
    }
    totals.reads += threads.reads;
    totals.failures += threads.failures;
    totals.events += sinks[0]!.responses.reduce((sum, { events }) => sum + events.length, 0);
  },
);

/** Sets up a watcher on all keys that starts far behind the stored revision. */
function farBehind(): { threads: Threads; sink: RecordingSink } {
  const threads = new Threads(new SeededRandom(1));
  const { rig, hub } = threads;
  for (let i = 0; i < 400; i++) {
    const txn = rig.store.begin();
    txn.put(fromBinaryString(`k${i % 3}`), Uint8Array.of(i), 0n);
    hub.notify(rig.store.currentRev + 1, txn.end());
  }
  rig.flush();
  const sink = new RecordingSink();
  const range = { key: fromBinaryString('\0'), rangeEnd: fromBinaryString('\0') };
  hub.openStream(sink).request(createRequest({ ...range, startRevision: 10, prevKv: true }));
  return { threads, sink };
}

const eventsIn = ({ responses }: RecordingSink): number =>
  responses.reduce((sum, { events }) => sum + events.length, 0);

test('a watcher catches up on the main thread after its history read has waited 1 s for a busy worker', () => {
  const { threads, sink } = farBehind();
  threads.isBusy = true;
  while (threads.hub.catchUp(20));
  expect([eventsIn(sink), threads.hub.behind]).toEqual([0, true]);
  threads.clock.advance(1000);
  expect(threads.wakes).toBeGreaterThan(0);
  while (threads.hub.catchUp(20));
  expect(threads.hub.behind).toBe(false);
  expect(eventsIn(sink)).toBe(392);
  expect(threads.held.length).toBeLessThan(5);
});

test('no timer or wake-up remains after stop()', async () => {
  const { threads } = farBehind();
  threads.isBusy = true;
  while (threads.hub.catchUp(20));
  threads.history.stop();
  threads.release();
  await setImmediate();
  const { wakes } = threads;
  expect(threads.clock.hasTimers).toBe(false);
  threads.clock.advance(10_000);
  expect(threads.wakes).toBe(wakes);
});

test("previous values stay within the batch's memory limit, however many keys one revision replaced", async () => {
  const threads = new Threads(new SeededRandom(1));
  const { rig, hub } = threads;
  const keys = Array.from({ length: 4 }, (_, i) => fromBinaryString(`k${i}`));
  const write = (value: Uint8Array): void => {
    const txn = rig.store.begin();
    for (const key of keys) txn.put(key, value, 0n);
    hub.notify(rig.store.currentRev + 1, txn.end());
  };
  write(new Uint8Array(200_000));
  for (let i = 0; i < 60; i++) write(Uint8Array.of(i));
  rig.flush();
  const query = { fromRev: 3, lastRev: 62, compactRev: 0, limits: { rowsMax: 512, bytesMax: 500_000 }, withPrev: true };
  const view = rig.backend.view();
  const { fields, nextRev } = encodeHistory(packedState(view, []), query);
  view.close();
  expect(nextRev).toBe(63);
  expect(fields.length).toBeLessThan(600_000);
  const sink = new RecordingSink();
  const range = { key: fromBinaryString('\0'), rangeEnd: fromBinaryString('\0') };
  hub.openStream(sink).request(createRequest({ ...range, startRevision: 3, prevKv: true }));
  while (hub.behind) if (!hub.catchUp(20)) await setImmediate();
  const previous = sink.responses.flatMap(({ events }) =>
    events.map((event) => decodeKeyValue(decodeEvent(event).prevKv!).value.length),
  );
  expect(previous).toEqual(Array.from({ length: 240 }, (_, i) => (i < 4 ? 200_000 : 1)));
});

test('a prefetched previous value is omitted if its revision is compacted before the event is sent', async () => {
  const threads = new Threads(new SeededRandom(1));
  const { rig, hub } = threads;
  for (let i = 0; i < 40; i++) {
    const txn = rig.store.begin();
    txn.put(fromBinaryString('k'), Uint8Array.of(i), 0n);
    hub.notify(rig.store.currentRev + 1, txn.end());
  }
  rig.flush();
  const sink = new RecordingSink();
  hub.openStream(sink).request(createRequest({ key: fromBinaryString('k'), startRevision: 10, prevKv: true }));
  while (hub.catchUp(20));
  expect([threads.reads, hub.behind]).toEqual([1, true]);
  await setImmediate();
  rig.store.compact(10);
  while (hub.behind) if (!hub.catchUp(20)) await setImmediate();
  const previous = sink.responses.flatMap(({ events }) => events.map((event) => decodeEvent(event).prevKv));
  expect(previous.map((kv) => kv !== undefined)).toEqual([false, ...Array.from({ length: 31 }, () => true)]);
});

const totals = { reads: 0, failures: 0, events: 0 };

test('the random runs covered many worker reads, failures and events', () => {
  console.log('worker history:', totals);
  expect(totals.reads).toBeGreaterThan(500);
  expect(totals.failures).toBeGreaterThan(20);
  expect(totals.events).toBeGreaterThan(5000);
});
