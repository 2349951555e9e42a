import { expect, it } from 'vitest';
import { World } from './world.ts';

it('a catch-up over large deletes loads few previous values while the client does not read', () => {
  const world = new World();
  const keys = Array.from({ length: 32 }, (_, i) => `k${i}`);
  for (const key of keys) world.put(key, 'x'.repeat(1 << 20));
  const startRevision = world.history.currentRev + 1;
  for (const key of keys) world.del(key);

  const watcher = world.open();
  watcher.create({ k: 'k', end: 'l', startRevision, prevKv: true });
  world.settle();
  expect(world.history.kvReads).toBeLessThanOrEqual(8);

  while (watcher.sink.backlogBytes > 0) {
    watcher.drain();
    world.settle();
  }
  const events = watcher.sink.take().flatMap((response) => response.events);
  expect(events.filter((event) => event.length > 1 << 20)).toHaveLength(keys.length);
});

const NO_DELETE = 1;

it.each([
  ['values of other keys', { k: 'quiet', startRevision: 1 }],
  ['previous values of filtered events', { k: 'k', end: 'l', startRevision: 34, prevKv: true, filters: [NO_DELETE] }],
])('a short slice reads one batch of large %s, although it sends nothing', (_, request) => {
  const world = new World();
  const keys = Array.from({ length: 32 }, (_, i) => `k${i}`);
  for (const key of keys) world.put(key, 'x'.repeat(1 << 20));
  for (const key of keys) world.del(key);

  world.open().create(request);
  expect([world.hub.catchUp(256), world.history.reads]).toEqual([true, 1]);
  world.settle();
  expect(world.hub.behind).toBe(false);
});
