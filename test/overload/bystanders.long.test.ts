/** A safeguard acts only in a shortage, and only on the clients that cause it. */
import { expect, onTestFinished, test } from 'vitest';
import type { ClientOptions } from './client.ts';
import { descendingLists, gets, lists, Load, puts, type Requests, watchAll, Watcher } from './loads.ts';
import { expectAllReturned, type Rig, startMember } from './member.ts';

const SLOW = { hasFixedWindow: true, readBytesPerMs: 128, sendBytesPerMs: 128 };
const LARGE_PUT = puts('blob', 1e6)(0);
const largePuts: Requests = () => LARGE_PUT;

async function start(mib = 256): Promise<Rig> {
  const rig = await startMember(mib);
  onTestFinished(() => expectAllReturned(rig));
  return rig;
}

/** Resolves once the calls have ended. */
async function call(rig: Rig, requests: Requests, count = 1, options?: ClientOptions): Promise<Load> {
  const load = new Load(rig, requests, options);
  const cancel = rig.loop.after(20_000, () => expect.fail('a call hangs'));
  await load.once(count);
  cancel();
  return load;
}

async function memberWith(keys: number, bytes: number): Promise<Rig> {
  const rig = await start();
  await call(rig, puts('pod', bytes, keys), keys);
  await rig.loop.runFor(1500);
  return rig;
}

/** Two stalled uploads, which leave no memory for a third. */
async function stallPutsUnderPressure(rig: Rig): Promise<Load[]> {
  rig.shortage.noteProcessUse(0.85);
  const loads = Array.from({ length: 2 }, () => new Load(rig, largePuts, { isStalled: true }));
  for (const load of loads) void load.once(1);
  await rig.loop.runFor(100);
  return loads;
}

async function expectWatchServed(rig: Rig): Promise<void> {
  const watcher = new Watcher(rig);
  await call(rig, puts('lease', 300));
  await rig.loop.runFor(100);
  expect(watcher.lagMs).toBe(0);
}

test.each([
  { mib: 512, waitMs: 0 },
  { mib: 256, waitMs: 2000 },
])('30 large puts pass a proxy to a member in $mib MiB', async ({ mib, waitMs }) => {
  const { served, slowestMs } = await call(await start(mib), largePuts, 30, { isProxy: true });
  expect(served).toBe(30);
  expect(slowestMs).toBeLessThan(waitMs + 1900);
});

test("a proxy's puts that do not fit are refused, and it stays connected although another client waits", async () => {
  const rig = await start();
  const other = new Load(rig, largePuts, SLOW);
  rig.loop.after(100, () => other.inFlight(10));
  const { served, errors } = await call(rig, largePuts, 100, { isProxy: true });
  expect(served).toBeGreaterThan(25);
  expect([...errors]).toEqual(['etcdserver: too many requests']);
  expect(rig.peaks.clients).toBeLessThan(1);
});

test("a proxy spreads one client's puts over many connections, and can deliver none while one waits", async () => {
  const rig = await start();
  const options = { isStalled: true };
  const loads = Array.from({ length: 30 }, () => new Load(rig, largePuts, options));
  for (const load of loads) void load.once(1);
  await rig.loop.runFor(1000);
  expect(rig.pool.requests.wantedBytes).toBeGreaterThan(0);
  await rig.loop.runFor(2000);
  expect(rig.pool.requests.wantedBytes).toBe(0);
  expect(loads.flatMap(({ errors }) => Array.from(errors))).toEqual([]);
});

test("under pressure, a proxy's blocked put is refused for the one on its other connection, and both stay open", async () => {
  const rig = await start();
  const blocked = await stallPutsUnderPressure(rig);
  const { served, slowestMs } = await call(rig, largePuts);
  expect([served, rig.pool.refusals.count('memory')]).toEqual([1, 0]);
  expect(slowestMs).toBeGreaterThan(2000);
  expect(blocked.flatMap(({ errors }) => Array.from(errors))).toEqual(['etcdserver: too many requests']);
});

test('a blocked proxy also loses the puts whose end it withholds', async () => {
  const rig = await start();
  const proxy = new Load(rig, largePuts, { isProxy: true, endDelayMs: 60_000 });
  void proxy.once(30);
  await rig.loop.runFor(3000);
  rig.shortage.noteProcessUse(0.85);
  expect((await call(rig, largePuts)).served).toBe(1);
  await rig.loop.runFor(3000);
  expect([rig.pool.requests.usedBytes, rig.pool.refusals.count('memory')]).toEqual([0, 0]);
  expect([...proxy.errors]).toEqual(['etcdserver: too many requests']);
});

test('under pressure, a client that stops within a put and ignores a PING is disconnected', async () => {
  const rig = await start();
  const stopped = await stallPutsUnderPressure(rig);
  for (const { client } of stopped) client.isStopped = true;
  expect((await call(rig, largePuts)).served).toBe(1);
  expect(rig.pool.refusals.count('memory')).toBe(1);
});

test('a client that pauses within a burst of large puts loses none', async () => {
  const rig = await start();
  const load = await call(rig, largePuts);
  load.client.isStopped = true;
  rig.loop.remote.at(rig.loop.nowMs + 5000, () => load.client.resume());
  await load.once(50);
  expect(load.served).toBe(51);
});

test('a burst that fits the memory is served, although the disk needs more than the request timeout for it', async () => {
  const rig = await start(512);
  rig.disk.commitMs = 1500;
  const { served, slowestMs } = await call(rig, largePuts, 45);
  expect(served).toBe(45);
  expect(slowestMs).toBeGreaterThan(7000);
});

test("one connection's slow uploads do not hold up another's", async () => {
  const rig = await start();
  new Load(rig, largePuts, SLOW).inFlight(40);
  await rig.loop.runFor(6000);
  expect(rig.pool.requests.wantedBytes).toBeGreaterThan(0);
  expect((await call(rig, largePuts)).slowestMs).toBeLessThan(500);
});

test('a crowd shares one response of a third of the pool', async () => {
  const rig = await memberWith(1500, 20_000);
  for (let i = 0; i < 12; i++) new Load(rig, lists('pod'), SLOW).inFlight(1);
  await rig.loop.runFor(1000);
  expect([Math.round(rig.pool.longReads.usedBytes / 30e6), rig.member.compactor.holds.size]).toEqual([1, 0]);
});

test('a short list passes a crowd of slow readers that wait for longer ones', async () => {
  const rig = await memberWith(1, 1.4e6);
  await call(rig, puts('near', 500_000));
  for (let i = 0; i < 60; i++) new Load(rig, lists('pod'), SLOW).inFlight(1);
  await rig.loop.runFor(1000);
  expect(rig.pool.reads.wantedBytes).toBeGreaterThan(0);
  expect((await call(rig, lists('near'))).slowestMs).toBeLessThan(500);
});

test.each([
  { valueBytes: 100_000, clients: 200 },
  { valueBytes: 1e6, clients: 100 },
])(
  'a short list passes slow readers of huge ranges with values of $valueBytes bytes',
  async ({ valueBytes, clients }) => {
    const rig = await memberWith(30e6 / valueBytes, valueBytes);
    await call(rig, puts('near', 60_000, 10), 10);
    for (let i = 0; i < clients; i++) {
      new Load(rig, lists('pod'), SLOW).inFlight(1);
      // A new revision keeps them from sharing one response.
      await call(rig, puts('lease', 1));
    }
    await rig.loop.runFor(1000);
    expect(rig.member.compactor.holds.size).toBeGreaterThan(clients / 2);
    expect((await call(rig, lists('near'))).slowestMs).toBeLessThan(500);
  },
);

test('a short list does not wait for a burst of long ones to be read and dropped', async () => {
  const rig = await memberWith(600, 10_000);
  await call(rig, puts('near', 60_000, 10), 10);
  rig.shortage.noteProcessUse(0.65);
  for (let i = 0; i < 300; i++) new Load(rig, lists('pod'), SLOW).inFlight(1);
  await rig.loop.runFor(50);
  expect(rig.member.compactor.holds.size).toBeLessThan(150);
  expect((await call(rig, lists('near'))).slowestMs).toBeLessThan(1500);
});

test('a short list is sent ahead of a crowd that reads huge ranges at full speed', async () => {
  const rig = await memberWith(120, 100_000);
  await call(rig, puts('near', 60_000, 10), 10);
  rig.shortage.noteProcessUse(0.65);
  for (let i = 0; i < 100; i++) new Load(rig, lists('pod')).inFlight(1);
  await rig.loop.runFor(1000);
  expect(rig.member.compactor.holds.size).toBeGreaterThan(50);
  expect((await call(rig, lists('near'))).slowestMs).toBeLessThan(200);
});

test('a distant client is hardly slowed by what others leave in their sockets', async () => {
  const rig = await memberWith(10, 1e6);
  const listMs = async (): Promise<number> => (await call(rig, lists('pod'), 1, { oneWayMs: 20 })).slowestMs;
  const beforeMs = await listMs();
  rig.shortage.noteProcessUse(0.6, 0.6 * rig.pool.sizeBytes);
  expect(await listMs()).toBeLessThan(2 * beforeMs);
});

test('a sorted list is served although socket buffers fill the pool', async () => {
  const rig = await memberWith(4, 1e6);
  rig.shortage.noteProcessUse(0.7, rig.pool.sizeBytes);
  expect((await call(rig, descendingLists('pod'))).served).toBe(1);
});

test('a sorted list of over half the pool is served amid a crowd that keeps reading', async () => {
  const rig = await memberWith(50, 1e6);
  for (let i = 0; i < 60; i++) new Load(rig, gets('pod0'), { ...SLOW, readBytesPerMs: 500 + 5 * i }).inFlight(1);
  await rig.loop.runFor(500);
  expect((await call(rig, descendingLists('pod'))).served).toBe(1);
});

test('a watch begins while one slow response holds the pool', async () => {
  const rig = await memberWith(70, 1e6);
  new Load(rig, descendingLists('pod'), SLOW).inFlight(1);
  await rig.loop.runFor(1000);
  expect(rig.pool.longReads.usedBytes).toBeGreaterThan(65e6);
  watchAll(rig, { clients: 10, watches: 60, keyBytes: 30_000 }, {});
  await rig.loop.runFor(1000);
  await expectWatchServed(rig);
});

test('a watch begins on an open connection while new connections are refused', async () => {
  const rig = await start();
  // This rig has no listener, which would charge them.
  const connections = rig.pool.standing.charge(Math.ceil(rig.pool.standing.limitBytes));
  await expectWatchServed(rig);
  connections.release();
});
