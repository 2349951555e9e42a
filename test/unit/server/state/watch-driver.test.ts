import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { WatchDriver } from '#server/state/watch-driver.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { FakeClock } from '../../adapters/rpc/fake-clock.ts';

test('unsynced watchers catch up slowly while writes are waiting, and at full speed afterwards', () => {
  const clock = new FakeClock();
  let [slices, isWaiting] = [0, true];
  const hub = { behind: true, currentRev: 1, catchUp: () => ++slices < 100 };
  new WatchDriver(clock, () => isWaiting, new SeededRandom(1), 60_000).start(hub as unknown as WatchHub);
  clock.advance(0);
  expect(slices).toBe(0);
  clock.advance(5);
  expect(slices).toBe(5);
  // No write is waiting between two sequential writes of one client.
  isWaiting = false;
  hub.currentRev++;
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
    behind: true,
    currentRev: 10_000,
    catchUp: (units: number) => (position += units / 2) < hub.currentRev,
  };
  new WatchDriver(clock, () => true, new SeededRandom(1), 60_000).start(hub as unknown as WatchHub);
  for (let iteration = 0; iteration < 50; iteration++) {
    if (position < hub.currentRev) hub.currentRev += 500;
    clock.advance(1);
  }
  expect(position).toBeGreaterThanOrEqual(hub.currentRev);
});

test('the events of a large revision are delivered at full speed even while writes are waiting', () => {
  const clock = new FakeClock();
  let slices = 0;
  const hub = { behind: true, owesHistory: true, currentRev: 1, catchUp: () => ++slices < 100 };
  new WatchDriver(clock, () => true, new SeededRandom(1), 60_000).start(hub as unknown as WatchHub);
  clock.advance(0);
  expect(slices).toBe(100);
});
