import { expect, test, vi } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { WatchDriver } from '#server/state/watch-driver.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { FakeClock } from '../../adapters/rpc/fake-clock.ts';
import { eventsOf, World } from '../../core/watch/world.ts';

test('unsynced watchers catch up slowly while writes are waiting, and at full speed afterwards', () => {
  const clock = new FakeClock();
  let [slices, isWaiting] = [0, true];
  const hub = { checkMemory: () => false, behind: true, writtenUnits: 1, catchUp: () => ++slices < 100 };
  new WatchDriver(clock, () => isWaiting, new SeededRandom(1), 60_000).start(hub as unknown as WatchHub);
  clock.advance(0);
  expect(slices).toBe(0);
  clock.advance(5);
  expect(slices).toBe(5);
  // No write is waiting between two sequential writes of one client.
  isWaiting = false;
  hub.writtenUnits++;
  clock.advance(1);
  expect(slices).toBe(6);
  clock.advance(1);
  expect(slices).toBe(100);
});

test('an unsynced watcher catches up with writers that add 500 revisions per event-loop iteration', () => {
  const clock = new FakeClock();
  let position = 0;
  // An event of 1 kB takes a unit to read and one to send.
  const hub = {
    checkMemory: () => false,
    behind: true,
    writtenUnits: 10_000,
    catchUp: (units: number) => (position += units / 2) < hub.writtenUnits,
  };
  new WatchDriver(clock, () => true, new SeededRandom(1), 60_000).start(hub as unknown as WatchHub);
  for (let iteration = 0; iteration < 50; iteration++) {
    if (position < hub.writtenUnits) hub.writtenUnits += 500;
    clock.advance(1);
  }
  expect(position).toBeGreaterThanOrEqual(hub.writtenUnits);
});

test('the events of a large revision are delivered at full speed even while writes are waiting', () => {
  const clock = new FakeClock();
  let slices = 0;
  const hub = {
    checkMemory: () => false,
    behind: true,
    owesHistory: true,
    writtenUnits: 1,
    catchUp: () => ++slices < 100,
  };
  new WatchDriver(clock, () => true, new SeededRandom(1), 60_000).start(hub as unknown as WatchHub);
  clock.advance(0);
  expect(slices).toBe(100);
});

test('catch-up slices grow with the size of the writes, not only with their number', () => {
  const [clock, world] = [new FakeClock(), new World()];
  world.put('k');
  world.open().create({ k: 'k', startRevision: 2 });
  const catchUp = vi.spyOn(world.hub, 'catchUp');
  new WatchDriver(clock, () => true, new SeededRandom(1), 60_000).start(world.hub);
  clock.advance(0);
  for (let i = 0; i < 10; i++) world.put('k', 'v'.repeat(40 * 1024));
  clock.advance(1);
  expect(catchUp.mock.calls).toEqual([[8 * 10 * 41]]);
});

test('while memory is short, a stream with a backlog gets no events, and catches up afterwards', () => {
  const [clock, world] = [new FakeClock(), new World()];
  const memory = { isExhausted: false, isShort: true, setWatchBytes: () => {} };
  world.hub.memory = memory;
  const driver = new WatchDriver(clock, () => false, new SeededRandom(1), 60_000);
  driver.start(world.hub);
  const [slow, fast] = [world.open(), world.open()];
  for (const stream of [slow, fast]) stream.create({ k: 'k' });
  const counts = (): number[] => [slow, fast].map((stream) => eventsOf(stream, 0n).length);
  for (let i = 0; i < 5; i++) {
    world.put('k', 'v'.repeat(10_000));
    fast.sink.backlogBytes = 0;
  }
  expect([counts(), world.wakes]).toEqual([[2, 5], 1]);
  driver.wake();
  // The transport does not report the drain of a backlog this small.
  slow.sink.backlogBytes = 0;
  clock.advance(1000);
  expect([counts(), world.hub.behind]).toEqual([[2, 5], true]);
  memory.isShort = false;
  clock.advance(1000);
  expect(counts()).toEqual([5, 5]);
});
