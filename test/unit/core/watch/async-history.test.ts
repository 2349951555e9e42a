/** History that is read asynchronously: watchers get the same events, and synced watchers do not wait for it. */
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { World, bytes, eventsOf, type Write } from './world.ts';

const SEEDS = 60;
const STEPS = 60;

test.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
  'watchers get the same events from asynchronous and synchronous history reads, seed %i',
  (seed) => {
    const random = new SeededRandom(seed);
    const worlds = [new World({ revisionEventsMax: 3 }), new World()] as const;
    const [late, atOnce] = worlds;
    late.history.isLate = true;
    const streams = worlds.map((world) => world.open());
    const ids: bigint[] = [];
    for (let step = 0; step < STEPS; step++) {
      const choice = random.below(8);
      if (choice <= 1) {
        const watchId = BigInt(step + 1);
        const startRevision = random.below(late.history.currentRev + 2);
        const prevKv = random.below(2) === 0;
        for (const stream of streams)
          stream.create({ key: bytes('k'), rangeEnd: bytes('l'), prevKv, startRevision, watchId });
        ids.push(watchId);
      } else if (choice === 2) late.hub.catchUp(1 + random.below(6));
      else if (choice === 3) late.history.arrive();
      else {
        const writes = Array.from({ length: 1 + random.below(5) }, (_, i): Write => {
          return [`k${i}`, random.below(3) === 0 ? undefined : `v${step}`];
        });
        for (const world of worlds) world.write(...writes);
      }
    }
    for (const world of worlds) world.settle();
    expect(late.hub.behind).toBe(false);
    for (const id of ids) expect(eventsOf(streams[0]!, id), `watch ${id}`).toEqual(eventsOf(streams[1]!, id));
    expect(late.hub.stats.eventsSent).toBe(atOnce.hub.stats.eventsSent);
  },
);

test('the hub is idle while it awaits an asynchronous history read for one watcher, but still lets a new watcher catch up', () => {
  const world = new World();
  for (let i = 0; i < 30; i++) world.put(`k${i}`);
  world.history.isLate = true;
  world.open().create({ k: 'k', end: 'l', startRevision: 2 });
  expect(world.hub.catchUp(10)).toBe(false);
  expect([world.hub.behind, world.wakes]).toEqual([true, 1]);
  world.put('x');
  expect(world.wakes).toBe(1);
  world.history.isLate = false;
  const near = world.open();
  near.create({ k: 'k', end: 'l', startRevision: 25 });
  expect(world.wakes).toBe(2);
  world.settle();
  expect(eventsOf(near, 0n)).toHaveLength(7);
});
