import { expect, test } from 'vitest';
import type { OwedVisitor } from '#server/callers/evictor.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

/** The lane `reads` is full at 40 MiB. */
function rig() {
  const clock = new ManualClock();
  const pool = new MemoryPool(clock, 80 * MIB);
  const evicted: string[] = [];
  const hold = (connection: string, mib: number, lane = pool.reads) => {
    const permit = lane.charge(mib * MIB);
    const holder = {
      connection,
      movedBytes: 0,
      takeDelayShare: () => 0,
      owes: true,
      visitOwed: (visit: OwedVisitor): void => visit(lane, holder.owes ? permit.bytes : 0),
      evict: (): void => {
        evicted.push(connection);
        permit.release();
        pool.evictor.leave(holder);
      },
    };
    pool.evictor.join(holder);
    return holder;
  };
  const wait = (connection = 'another') => pool.reads.enqueue(MIB, { connection, cancelled: false }, () => {});
  const readFor = (holder: { movedBytes: number }, ms: number, pauseMs = 250): void => {
    for (let left = ms; left > 0; left -= pauseMs) {
      holder.movedBytes += 16_384;
      clock.advance(pauseMs);
    }
  };
  return { clock, pool, evicted, hold, wait, readFor };
}

test('a stalled reader stays while no other client waits, and for 2 s after that', () => {
  const { clock, pool, evicted, hold, wait } = rig();
  hold('small', 10);
  hold('large', 30);
  clock.advance(60_000);
  wait();
  clock.advance(1750);
  expect(evicted).toEqual([]);
  clock.advance(250);
  expect(evicted).toEqual(['large']);
  clock.advance(60_000);
  expect([pool.refusals.count('memory'), clock.hasTimers]).toEqual([1, false]);
});

test('a client is not evicted for its own wait, or for one that has ended', () => {
  const { clock, evicted, hold, wait } = rig();
  hold('a', 40);
  wait('a');
  const leave = wait();
  clock.advance(1500);
  leave();
  clock.advance(60_000);
  expect(evicted).toEqual([]);
});

test.each([250, 1000])('a reader that pauses for %d ms at a time stays, and so do small stalled ones', (pauseMs) => {
  const { evicted, hold, wait, readFor } = rig();
  hold('idle', 1);
  wait();
  readFor(hold('reader', 40), 60_000, pauseMs);
  expect(evicted).toEqual([]);
});

test.each([
  ['another client waits', 40, 50_250],
  ['the pool is exhausted', 110, 500],
])('a client whose input the server keeps delaying is still evicted if %s', (_, mib, expectedMs) => {
  const { clock, evicted, hold, wait } = rig();
  hold('a', mib).takeDelayShare = () => 0.96;
  wait();
  let elapsedMs = 0;
  for (; evicted.length === 0 && elapsedMs < 60_000; elapsedMs += 250) {
    clock.advance(250);
  }
  expect(elapsedMs).toBe(expectedMs);
});

test('stalled clients that hold most of a lane are evicted, and a larger one that reads is not', () => {
  const { evicted, hold, wait, readFor } = rig();
  for (let i = 0; i < 4; i++) hold('stalled', 7);
  wait();
  readFor(hold('reader', 15), 60_000);
  expect(evicted).toEqual(['stalled']);
});

test('a client has its full time for a response, however long it has waited for it', () => {
  const { clock, evicted, hold, wait } = rig();
  const holder = Object.assign(hold('a', 40), { owes: false });
  wait();
  clock.advance(60_000);
  holder.owes = true;
  clock.advance(2000);
  expect(evicted).toEqual([]);
  clock.advance(250);
  expect(evicted).toEqual(['a']);
});

test('a client has its full time for a response, however long it has held memory of another lane', () => {
  const { clock, pool, evicted, hold, wait } = rig();
  const holder = Object.assign(hold('a', 40), { owes: false });
  const { visitOwed } = holder;
  holder.visitOwed = (visit) => {
    // As an idle watch stream does on a crowded member.
    visit(pool.calls, 2048);
    visitOwed(visit);
  };
  pool.noteProcessUse(1);
  wait();
  clock.advance(60_000);
  holder.owes = true;
  clock.advance(2000);
  expect(evicted).toEqual([]);
  clock.advance(250);
  expect(evicted).toEqual(['a']);
});

test('the holder of another lane is evicted for a refused client, but not for a waiting one', () => {
  const { clock, pool, evicted, hold, wait } = rig();
  hold('long', 60, pool.longReads);
  pool.reads.charge(10 * MIB);
  wait();
  clock.advance(60_000);
  expect(evicted).toEqual([]);
  pool.evictor.noteRefusal('refused');
  clock.advance(2000);
  expect(evicted).toEqual(['long']);
});

test('no client is evicted for a refused connection while half of the pool is free', () => {
  const { clock, pool, evicted, hold } = rig();
  hold('a', 39);
  pool.evictor.noteRefusal('beyond the limit on open files');
  clock.advance(60_000);
  expect(evicted).toEqual([]);
});

test('a call that waits for the turn of its connection is not stalled, even in an exhausted pool', () => {
  const { clock, evicted, hold, wait } = rig();
  hold('a', 1).takeDelayShare = () => 1;
  Object.assign(hold('a', 110), { isSingleCall: true });
  wait();
  clock.advance(60_000);
  expect(evicted).toEqual([]);
});

test('a stalled HTTP request yields to the other calls of its connection', () => {
  const { clock, evicted, hold, wait } = rig();
  Object.assign(hold('proxy', 40), { isSingleCall: true });
  wait('proxy');
  clock.advance(2250);
  expect(evicted).toEqual(['proxy']);
});

test('an exhausted pool evicts at once, and a full lane alone does not', () => {
  const { clock, evicted, hold } = rig();
  hold('a', 30);
  clock.advance(60_000);
  hold('b', 80);
  clock.advance(500);
  expect(evicted).toEqual(['b']);
});

test('pressure evicts only a client that has stalled for 2 s', () => {
  const { clock, pool, evicted, hold, readFor } = rig();
  pool.noteProcessUse(1);
  readFor(hold('a', 30), 60_000, 1500);
  expect(evicted).toEqual([]);
  clock.advance(1000);
  expect(evicted).toEqual(['a']);
});
