import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Lane, Permit } from '#server/callers/lane.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

/** Each floor is 2 MiB, and the common rest 68 MiB, of which 20 are headroom. */
function rig() {
  const clock = new ManualClock();
  const pool = new MemoryPool(clock, 80 * MIB);
  const granted: string[] = [];
  const wait = (lane: Lane, mib: number, connection: string) =>
    lane.enqueue(mib * MIB, { connection, cancelled: false }, () => granted.push(connection));
  const fill = (lane: Lane): Permit =>
    lane.charge(Math.ceil(Math.max(lane.limitBytes - lane.usedBytes, pool.spareBytesOf(lane))));
  return { clock, pool, granted, wait, fill };
}

test('a lane whose clients wait borrows half of what the others leave, and keeps its floor', () => {
  const { pool } = rig();
  expect(pool.reads.limitBytes).toBe(26 * MIB);
  pool.standing.charge(42 * MIB);
  expect(pool.reads.limitBytes).toBe(6 * MIB);
  pool.calls.charge(500 * MIB);
  expect(pool.reads.limitBytes).toBe(2 * MIB);
  expect(pool.requests.admits(20 * MIB, 'a')).toBe(true);
});

test('a release wakes the waiters without a timer, round-robin by connection', () => {
  const { clock, pool, granted, wait, fill } = rig();
  const held = fill(pool.reads);
  for (const connection of ['a', 'a', 'a', 'b', 'c']) wait(pool.reads, 1, connection);
  expect(wait(pool.reads, 1, 'gone')()).toBe(true);
  clock.advance(0);
  expect(granted).toEqual([]);
  held.resize(held.bytes - 4 * MIB);
  clock.advance(0);
  expect(granted).toEqual(['a', 'b', 'c', 'a']);
});

test('a small permit overtakes larger waiters, up to the headroom', () => {
  const { pool, wait, fill } = rig();
  fill(pool.reads);
  wait(pool.reads, 1, 'a');
  expect([MIB / 2, MIB].map((bytes) => pool.reads.admits(bytes, 'b'))).toEqual([true, false]);
  pool.reads.charge(10 * MIB);
  expect(pool.reads.admits(50_000, 'b')).toBe(false);
});

test('under pressure, only a permit of 128 KiB overtakes the waiters of other connections, within a floor', () => {
  const { pool, wait, fill } = rig();
  pool.noteProcessUse(0.75);
  fill(pool.reads);
  wait(pool.reads, 1, 'a');
  expect([pool.reads.admits(50_000, 'a'), pool.reads.admits(50_000, 'b')]).toEqual([false, true]);
  expect(pool.reads.admits(MIB / 2, 'b')).toBe(false);
  pool.reads.charge(2 * MIB);
  expect(pool.reads.admits(50_000, 'b')).toBe(false);
});

test('overlapping smaller permits do not starve a large one', () => {
  const { clock, pool, granted, wait } = rig();
  let held: Permit | undefined = pool.longReads.charge(4 * MIB);
  wait(pool.longReads, 68, 'large');
  let passed = 0;
  for (; held !== undefined && passed < 1000; passed++) {
    const next = pool.longReads.tryAcquire(4 * MIB, 'small');
    held.release();
    held = next;
    clock.advance(0);
  }
  expect([granted, passed]).toEqual([['large'], 21]);
});

test('a long queue gets as many bytes as the permits that overtake it', () => {
  const { clock, pool, granted, wait } = rig();
  pool.longReads.charge(4 * MIB);
  for (const name of ['a', 'b']) wait(pool.longReads, 48, name);
  const overtake = () => {
    let mib = 0;
    for (; pool.longReads.admits(MIB, 'small') && mib < 1000; mib++) pool.longReads.tryAcquire(MIB, 'small')?.release();
    return mib;
  };
  expect(overtake()).toBe(80);
  clock.advance(0);
  pool.longReads.changed(-48 * MIB, 'a');
  expect([granted, overtake()]).toEqual([['a'], 48]);
});

test('a read does not overtake an equal one that has asked for twice its size', () => {
  const { pool } = rig();
  pool.reads.charge(41 * MIB);
  void pool.reads.acquire(2 * MIB, { cancelled: false, connection: 'a' }, MIB);
  expect([MIB, MIB / 2].map((bytes) => pool.reads.admits(bytes, 'b'))).toEqual([false, true]);
});

test('calls keep a sixth of the pool while large reads press the process, until it uses 85% of its memory', () => {
  const { pool } = rig();
  pool.standing.charge(15 * MIB);
  pool.reads.charge(22 * MIB);
  const calls = pool.calls.charge(13 * MIB);
  pool.noteProcessUse(0.84);
  expect(pool.calls.isFull).toBe(false);
  calls.resize(16 * MIB);
  expect(pool.calls.isFull).toBe(true);
  calls.resize(13 * MIB);
  pool.noteProcessUse(0.85);
  expect(pool.calls.isFull).toBe(true);
});

test('uploads that take the spare memory leave calls their limit, unless the process is under pressure', () => {
  const { pool } = rig();
  const uploads = pool.requests.charge(22 * MIB);
  const { limitBytes } = pool.calls;
  uploads.resize(40 * MIB);
  expect(pool.calls.limitBytes).toBeGreaterThanOrEqual(limitBytes);
  pool.noteProcessUse(0.71);
  expect(pool.calls.limitBytes).toBeLessThan(pool.freeBytes);
});

test('a large permit that a slow holder keeps waiting does not stop the smaller ones for good', () => {
  const { clock, pool, granted, wait } = rig();
  pool.longReads.charge(4 * MIB);
  wait(pool.longReads, 50, 'large');
  for (let i = 0; i < 20; i++) pool.longReads.tryAcquire(4 * MIB, 'small')?.release();
  clock.advance(0);
  expect(granted).toEqual(['large']);
});

test.each(['requests', 'reads', 'chunks', 'longReads', 'events'] as const)(
  '%s grants one connection half of a large pool, less what is outside, unless the process is under pressure',
  (name) => {
    const pool = new MemoryPool(new ManualClock(), 12_000 * MIB);
    pool.noteProcessUse(0.59, 600 * MIB, 400 * MIB);
    let mib = 0;
    while (pool[name].tryAcquire(MIB, 'a') !== undefined) mib++;
    expect([mib, pool.isExhaustedBy(pool[name])]).toEqual([5000, false]);
    pool.noteProcessUse(0.61);
    expect(pool[name].admits(MIB, 'a')).toBe(false);
  },
);

test('a connection that has taken the spare memory does not hold up the others', () => {
  const { clock, pool, granted, wait } = rig();
  for (let i = 0; i < 100; i++) wait(pool.requests, 2, 'slow');
  clock.advance(0);
  wait(pool.requests, 2, 'other');
  clock.advance(0);
  expect(granted).toEqual([...Array(20).fill('slow'), 'other']);
});

test('the other lanes retreat for a response that needs most of the pool', () => {
  const { clock, pool, granted, wait, fill } = rig();
  const reads = fill(pool.reads);
  wait(pool.longReads, 60, 'long');
  clock.advance(0);
  expect([granted, pool.responseBytesMax, pool.reads.limitBytes]).toEqual([[], 70 * MIB, 6 * MIB]);
  reads.resize(6 * MIB);
  clock.advance(0);
  expect(granted).toEqual(['long']);
});

test('crowds that keep `reads` and `chunks` at their floors neither shrink nor starve the largest response', () => {
  const { clock, pool, granted, wait } = rig();
  for (const lane of [pool.reads, pool.chunks]) lane.charge(3.5 * MIB);
  wait(pool.longReads, 70, 'long');
  clock.advance(0);
  expect([pool.responseBytesMax, granted]).toEqual([70 * MIB, ['long']]);
});

test.for<[string, (pool: MemoryPool, bytes: number) => void]>([
  ['write buffers', (pool, bytes) => pool.writeBuffers.resize(bytes)],
  ['socket buffers', (pool, bytes) => pool.noteProcessUse(0, bytes)],
])('%s up to an eighth of the pool neither shrink nor starve the largest response', ([, hold]) => {
  const { clock, pool, granted, wait } = rig();
  pool.standing.charge(2 * MIB);
  hold(pool, 30 * MIB);
  expect(pool.responseBytesMax).toBe(50 * MIB);
  hold(pool, 10 * MIB);
  wait(pool.longReads, 70, 'long');
  clock.advance(0);
  expect([pool.responseBytesMax, granted]).toEqual([70 * MIB, ['long']]);
});

test('spare write buffers of any size neither shrink nor starve the largest response, nor exhaust the pool with it', () => {
  const { clock, pool, granted, wait } = rig();
  pool.standing.charge(2 * MIB);
  pool.spareWriteBuffers.resize(38 * MIB);
  wait(pool.longReads, 70, 'long');
  clock.advance(0);
  expect([pool.responseBytesMax, granted]).toEqual([70 * MIB, ['long']]);
  expect([pool.longReads.usedBytes, pool.isExhaustedBy(pool.longReads)]).toEqual([70 * MIB, false]);
  pool.noteProcessUse(0.9);
  expect(pool.isExhaustedBy(pool.longReads)).toBe(true);
});

test.for<[string, (pool: MemoryPool, bytes: number) => unknown]>([
  ['write buffers', (pool, bytes) => pool.writeBuffers.resize(bytes)],
  ['spare write buffers', (pool, bytes) => pool.spareWriteBuffers.resize(bytes)],
  ['socket buffers', (pool, bytes) => pool.noteProcessUse(0, bytes)],
])('%s up to a quarter of the pool leave calls their limit', ([, hold]) => {
  const { pool } = rig();
  pool.standing.charge(2 * MIB);
  const { limitBytes } = pool.calls;
  hold(pool, 20 * MIB);
  expect(pool.calls.limitBytes).toBeGreaterThanOrEqual(limitBytes);
  // A much higher limit than an idle member's would not protect V8's heap.
  expect(pool.calls.limitBytes).toBeLessThanOrEqual(limitBytes + 2.5 * MIB);
});

test('the overdrafts of the largest response and of a burst of calls do not exhaust the pool together', () => {
  const { pool, fill } = rig();
  pool.standing.charge(2 * MIB);
  pool.writeBuffers.resize(10 * MIB);
  pool.longReads.charge(pool.responseBytesMax);
  fill(pool.calls);
  expect(pool.isExhaustedBy(pool.longReads)).toBe(false);
});

test('under pressure, the largest response overdraws the pool less', () => {
  const { pool } = rig();
  pool.noteProcessUse(0.9, 10 * MIB);
  expect(pool.responseBytesMax).toBe(61.25 * MIB);
});

test('with the calls full, only connections above an equal share are refused', () => {
  const { pool, fill } = rig();
  for (let i = 0; i < 8; i++) pool.evictor.join({ connection: i, movedBytes: 0, visitOwed() {}, evict() {} });
  expect(pool.admitsCall('a', 50 * MIB)).toBe(true);
  fill(pool.calls);
  expect([pool.admitsCall('a', MIB), pool.admitsCall('b', MIB + 1)]).toEqual([true, false]);
});

test('a crowd of connections leaves memory for the watches of those that are open', () => {
  const { pool, fill } = rig();
  fill(pool.standing);
  expect([pool.standing.isFull, pool.admitsWatch, pool.tryAddStream(1)]).toEqual([true, true, undefined]);
  pool.standing.charge(2 * MIB);
  expect(pool.admitsWatch).toBe(false);
});

test.for([
  { tlsMib: 0, overMib: 1, use: 0.6, connection: false, watch: true },
  { tlsMib: 40, overMib: 9, use: 0.6, connection: true, watch: true },
  { tlsMib: 40, overMib: 9, use: 0.75, connection: false, watch: true },
  { tlsMib: 40, overMib: 11, use: 0.6, connection: false, watch: true },
  { tlsMib: 40, overMib: 13, use: 0.6, connection: false, watch: false },
])(
  '$overMib MiB above the limit, with $tlsMib MiB of TLS buffers and $use of the memory: connection $connection, watch $watch',
  ({ tlsMib, overMib, use, connection, watch }) => {
    const { pool } = rig();
    pool.tlsBuffers.resize(tlsMib * MIB);
    pool.standing.charge(pool.standing.limitBytes + (overMib - tlsMib) * MIB);
    pool.noteProcessUse(use);
    expect([pool.admitsConnection, pool.admitsWatch]).toEqual([connection, watch]);
  },
);

test("after a raised limit, TLS connections still cannot exceed V8's heap", () => {
  const { pool } = rig();
  pool.resize(8000 * MIB, 100 * MIB);
  pool.tlsBuffers.resize(150 * MIB);
  const objects = pool.standing.charge(99 * MIB);
  expect(pool.admitsConnection).toBe(true);
  objects.resize(100 * MIB);
  expect(pool.admitsConnection).toBe(false);
});

test('what the other lanes have borrowed does not lock out new connections', () => {
  const { pool } = rig();
  pool.longReads.charge(70 * MIB);
  expect(pool.standing.limitBytes).toBe(40 * MIB);
  pool.noteProcessUse(0.9);
  expect(pool.standing.limitBytes).toBe(22.5 * MIB);
});

test('a member near its limit closes a stalled holder of a full lane, although no client waits', () => {
  const { clock, pool, fill } = rig();
  const permit = fill(pool.events);
  pool.evictor.join({
    connection: 'a',
    movedBytes: 0,
    visitOwed: (visit) => visit(pool.events, permit.bytes),
    evict: () => permit.release(),
  });
  pool.noteProcessUse(0.69);
  clock.advance(5000);
  expect(permit.bytes).toBe(40 * MIB);
  pool.noteProcessUse(0.71);
  clock.advance(250);
  expect(permit.bytes).toBe(0);
});

test('pressure, socket buffers and a new size change what a lane may borrow', () => {
  const { clock, pool, granted, wait, fill } = rig();
  const connectionBytes = pool.standing.limitBytes;
  pool.noteProcessUse(0.9);
  expect([pool.reads.limitBytes, pool.standing.limitBytes]).toEqual([5 * MIB, connectionBytes]);
  pool.noteProcessUse(0.5, 28 * MIB);
  expect(fill(pool.reads).bytes).toBe(12 * MIB);
  wait(pool.reads, 1, 'a');
  clock.advance(0);
  expect(granted).toEqual([]);
  pool.resize(800 * MIB, 100 * MIB);
  clock.advance(0);
  expect([granted, pool.standing.limitBytes]).toEqual([['a'], 100 * MIB]);
  pool.tlsBuffers.resize(30 * MIB);
  pool.writeBuffers.resize(5 * MIB);
  expect([pool.standing.limitBytes, pool.calls.limitBytes]).toEqual([135 * MIB, 100 * MIB]);
});

test('a response counts once, from when it is built until its last stream has sent it', () => {
  const { clock, pool } = rig();
  const response = { length: MIB };
  const steps = [
    () => pool.noteBuilt(MIB),
    () => pool.retain(response, pool.reads),
    () => pool.retain(response, pool.reads),
    () => clock.advance(0),
    () => pool.release(response),
    () => pool.release(response),
  ];
  expect(steps.map((step) => (step(), pool.usedBytes / MIB))).toEqual([1, 1, 1, 1, 1, 0]);
});

test('in any order of requests and releases, the use stays bounded, and every waiter is served', async () => {
  const step = fc.record({
    lane: fc.nat(3),
    size: fc.integer({ min: 1, max: 100 }),
    connection: fc.nat(5),
    release: fc.nat(200),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400, size: 'max' }), (steps) => {
      const { clock, pool } = rig();
      const held: Permit[] = [];
      let [served, peakBytes] = [0, 0];
      const take = (permit: Permit): void => {
        served++;
        held.push(permit);
        peakBytes = Math.max(peakBytes, pool.usedBytes);
      };
      for (const { lane: at, size, connection, release } of steps) {
        const lane = [pool.requests, pool.reads, pool.events, pool.longReads][at]!;
        const bytes = size * (lane === pool.longReads ? 700_000 : 20_000);
        const permit = lane.tryAcquire(bytes, connection);
        if (permit === undefined) lane.enqueue(bytes, { connection, cancelled: false }, take);
        else take(permit);
        held.splice(release, 1)[0]?.release();
        clock.advance(0);
      }
      for (; held.length > 0; clock.advance(0)) held.pop()?.release();
      expect([served, pool.usedBytes]).toEqual([steps.length, 0]);
      // Each lane may exceed its floor by one permit.
      expect(peakBytes).toBeLessThan(1.1 * pool.sizeBytes);
    }),
  );
});
