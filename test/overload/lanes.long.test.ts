/** With one lane of the memory pool full or stalled, the clients of every other lane are served. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import type { ClientOptions } from './client.ts';
import { descendingLists, gets, lists, Load, puts, type Requests, watchAll, Watcher } from './loads.ts';
import { expectAllReturned, type Rig, startMember } from './member.ts';

const MIB = 1024 ** 2;
const SLOW = { hasFixedWindow: true, readBytesPerMs: 256, sendBytesPerMs: 256 };
/** Such a client sends the first window of each request, and receives that of its connection. */
const STALLED = { hasFixedWindow: true, isStalled: true };

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

/** The real memory, which no count of the pool can misreport. */
function bufferBytes(): number {
  gc();
  gc();
  return process.memoryUsage().arrayBuffers;
}

/** All calls share one request, so that the clients' own memory stays small. */
function crowd(rig: Rig, clients: number, inFlight: number, requests: Requests, options: ClientOptions): Load[] {
  const request = requests(0);
  return Array.from({ length: clients }, () => new Load(rig, () => request, options).inFlight(inFlight));
}

/** Each wants more than the pool, and leaves the main thread time for the others. */
const CROWDS = {
  standing: (rig, options) =>
    watchAll(
      rig,
      { clients: 10, watches: 200, keyBytes: 50_000 },
      { ...options, sendBytesPerMs: Infinity, isStalled: false },
    ),
  calls: (rig, options) =>
    crowd(rig, 10, 120, gets('k'.repeat(50_000)), {
      ...options,
      sendBytesPerMs: options.isStalled ? Infinity : 4000,
      endDelayMs: options.isStalled ? 60_000 : 1900,
    }),
  requests: (rig, options) => crowd(rig, 100, 3, puts('blob', 1e6), options),
  reads: (rig, options) => crowd(rig, 300, 1, gets('large0'), options),
  chunks: (rig, options) => crowd(rig, 100, 1, lists('huge'), options),
  longReads: (rig, options) => crowd(rig, 50, 1, descendingLists('large'), options),
  events: (rig, options) => watchAll(rig, { clients: 100, watches: 1, gapMs: 10 }, options),
} satisfies Record<string, (rig: Rig, options: ClientOptions) => unknown>;

async function filledMember(largeKeys = 6): Promise<Rig> {
  const rig = await startMember(256);
  await new Load(rig, puts('large', 1e6, largeKeys)).once(largeKeys);
  await new Load(rig, puts('pod', 20_000)).once(100);
  await rig.loop.runFor(1500);
  return rig;
}

/** It exceeds the spare memory, so it is never built whole. */
async function addHugeRange(rig: Rig): Promise<void> {
  await new Load(rig, puts('huge', 1e6, 50)).once(50);
  await rig.loop.runFor(1500);
}

const LANES = Object.keys(CROWDS) as (keyof typeof CROWDS)[];
// Watches that are open hold `standing` whatever their clients do.
const CASES = LANES.flatMap((lane) =>
  (lane === 'standing' ? ['full'] : ['full', 'stalled']).map((state) => ({ lane, state })),
);

test.each(CASES)('with $lane $state, every other lane is served, and all permits return', async ({ lane, state }) => {
  const rig = await filledMember();
  const { loop, pool } = rig;
  if (lane === 'chunks') await addHugeRange(rig);
  const watchers = lane === 'events' ? [] : [new Watcher(rig)];
  const beforeBytes = bufferBytes();
  CROWDS[lane](rig, state === 'stalled' ? STALLED : SLOW);
  await loop.runFor(1800);
  expect(pool[lane].isFull || pool[lane].wantedBytes > 0).toBe(true);
  expect(pool[lane].usedBytes).toBeGreaterThan(pool.sizeBytes / 4);
  // No listener charges these connections, and each may keep the buffer of its last write.
  expect(bufferBytes() - beforeBytes).toBeLessThan(pool.usedBytes + pool.evictor.holders * 65_536 + 8 * MIB);
  expect(pool.usedBytes).toBeLessThan(pool.sizeBytes);

  if (lane !== 'standing' && lane !== 'events') watchers.push(new Watcher(rig));
  const probes = {
    calls: puts('lease', 300),
    requests: puts('state', 500_000),
    reads: gets('large1'),
    chunks: lists('large'),
    longReads: descendingLists('large'),
  };
  // Small calls and reads also pass a crowd in their own lane.
  const others = Object.entries({ ...probes, smallCall: probes.calls, smallRead: gets('pod1') }).filter(
    ([name]) => name !== lane,
  );
  const loads = others.map(([name, requests]) => ({ name, load: new Load(rig, requests).atRate(1) }));
  await loop.runFor(2900);
  for (const { name, load } of loads) {
    expect({ name, isServed: load.served >= 3, errors: [...load.errors] }).toEqual({
      name,
      isServed: true,
      errors: [],
    });
    expect(load.slowestMs).toBeLessThan(1000);
  }
  for (const { lagMs } of watchers) expect(lagMs).toBeLessThan(1000);
  // The stalled uploaders acknowledge a PING, as a blocked proxy does, so they lose only their uploads.
  const isUploading = lane === 'requests';
  expect(rig.refusals.count('memory') > 0).toBe(state === 'stalled' && !isUploading);
  if (isUploading) expect(rig.refusals.count('pending-requests') > 0).toBe(state === 'stalled');
  await expectAllReturned(rig);
});

test('a burst of large writes on one connection waits, and none is refused', async () => {
  const rig = await startMember(256);
  const request = puts('blob', 1e6)(0);
  const burst = new Load(rig, () => request);
  await burst.once(140);
  expect([burst.served, rig.peaks.clients < 1]).toEqual([140, true]);
  await expectAllReturned(rig);
});

test('a range above the size of the pool is served, and its slow readers hold up no list', async () => {
  const rig = await filledMember(120);
  const beforeBytes = bufferBytes();
  const slow = crowd(rig, 10, 1, lists('large'), SLOW);
  await rig.loop.runFor(3000);
  expect(bufferBytes() - beforeBytes).toBeLessThan(16 * MIB);
  const [huge, short] = [new Load(rig, lists('large')), new Load(rig, lists('pod')).atRate(5)];
  await huge.once(1);
  expect([huge.served, [huge, short, ...slow].flatMap(({ errors }) => [...errors])]).toEqual([1, []]);
  expect(short.served).toBeGreaterThan(0);
  expect(short.slowestMs).toBeLessThan(200);
  await expectAllReturned(rig);
});

test('while the socket buffers are full, a client that reads is served, and a stopped one gets little', async () => {
  const rig = await filledMember();
  const client = rig.connect({});
  const statuses: string[] = [];
  const get = (): void => client.call(...gets('large0')(0), { onEnd: (status) => statuses.push(status) });
  // The first reads open the client's window.
  for (const socketBytes of [0, rig.pool.sizeBytes / 2]) {
    rig.shortage.noteProcessUse(0.5, socketBytes);
    for (let i = 0; i < 20; i++) get();
    await rig.loop.runFor(5000);
  }
  expect(statuses).toEqual(Array(40).fill('OK'));
  client.isStopped = true;
  for (let i = 0; i < 20; i++) get();
  await rig.loop.runFor(5000);
  expect(client.unreadBytes).toBeGreaterThan(0);
  expect(client.unreadBytes).toBeLessThan(400_000);
  await expectAllReturned(rig);
});

test('the reads of a crowd that waits for a large key are not built before their turn', async () => {
  const rig = await filledMember();
  const { totals } = rig.member.server.store;
  const before = totals.ranges;
  crowd(rig, 300, 1, gets('large0'), SLOW);
  await rig.loop.runFor(1000);
  expect(rig.pool.reads.waitingConnections().length).toBeGreaterThan(250);
  expect(totals.ranges - before).toBeLessThan(50);
  await expectAllReturned(rig);
});
