import { expect, onTestFinished, test } from 'vitest';
import { limitGarbage, limitThreadGarbage } from '#adapters/platform/garbage-limit.ts';
import { planMemory } from '#server/memory-plan.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

function rig(liveMib: number) {
  const clock = new ManualClock();
  const plan = planMemory({ availableBytes: 512 * MIB, cpus: 2 });
  const state = { garbageBytes: 0, peakBytes: 0, collections: 0 };
  const usedBytes = (): number => liveMib * MIB + state.garbageBytes;
  const collect = (): void => {
    state.garbageBytes = 0;
    state.collections++;
  };
  const heap = { usedBytes, processBytes: usedBytes, collect };
  const { close: stop, isFull } = limitGarbage(clock, plan, heap);
  onTestFinished(stop);
  clock.advance(1000);
  const allocate = (mib: number): void => {
    for (let i = 0; i < 4 * mib; i++) {
      state.garbageBytes += MIB / 4;
      state.peakBytes = Math.max(state.peakBytes, state.garbageBytes);
      clock.advance(1);
    }
  };
  return { clock, heap, plan, state, stop, allocate, isFull };
}

test('garbage stays within its share when the memory is nearly used up', () => {
  const { plan, state, allocate } = rig(400);
  allocate(1000);
  expect(state.peakBytes).toBeLessThanOrEqual(plan.consumers.garbage);
  expect(state.collections).toBeLessThan(32);
});

test.for([
  [350, 50, false, 0],
  [350, 70, false, 1],
  [420, 0, true, 1],
] as const)('with %d of 512 MiB live and %d of garbage, the process is full: %s', ([live, garbage, ...expected]) => {
  const { state, isFull } = rig(live);
  state.garbageBytes = garbage * MIB;
  expect([isFull(), state.collections]).toEqual(expected);
});

test("a worker thread's garbage stays small however ample the memory is, but only in a member's process", () => {
  const { clock, heap, state, stop, allocate } = rig(10);
  const end = limitThreadGarbage(clock, heap)!();
  allocate(200);
  expect(state.peakBytes).toBeLessThanOrEqual(16 * MIB);
  end();
  stop();
  expect([clock.hasTimers, limitThreadGarbage(clock, heap)]).toEqual([false, undefined]);
});

test.each([
  ['memory is ample', 50, 200],
  ['nothing is allocated', 500, 0],
])('no collection is forced while %s', (_, liveMib, allocatedMib) => {
  const { clock, state, stop, allocate } = rig(liveMib);
  allocate(allocatedMib);
  clock.advance(60_000);
  stop();
  expect([state.collections, clock.hasTimers]).toEqual([0, false]);
});
