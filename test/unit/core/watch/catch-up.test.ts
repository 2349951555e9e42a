import { expect, it } from 'vitest';
import { decodeEvent, decodeKeyValue } from '#core/gen/mvccpb.ts';
import { text, World } from './world.ts';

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

/** Its last revision deletes all keys. Only the first 32 are large. */
function afterCleanup(count: number): { world: World; startRevision: number } {
  const world = new World();
  const keys = Array.from({ length: count }, (_, i) => `k${i}`);
  for (const [at, key] of keys.entries()) world.put(key, 'x'.repeat(at < 32 ? 1 << 20 : 1));
  world.write(...keys.map((key) => [key, undefined] as const));
  return { world, startRevision: world.history.currentRev };
}

it('a short slice reads one batch of large values, although it sends none', () => {
  const { world } = afterCleanup(32);
  world.open().create({ k: 'quiet', startRevision: 1 });
  expect([world.hub.catchUp(256), world.history.reads]).toEqual([true, 1]);
  world.settle();
  expect(world.hub.behind).toBe(false);
});

it('a catch-up loads no previous values of filtered events', () => {
  const { world, startRevision } = afterCleanup(32);
  const noDelete = 1;
  world.open().create({ k: 'k', end: 'l', startRevision, prevKv: true, filters: [noDelete] });
  world.settle();
  expect([world.hub.behind, world.history.kvReads]).toEqual([false, 0]);
});

it('a slice of a large revision loads few large previous values, and the next continues after them', () => {
  const { world, startRevision } = afterCleanup(300);
  const watcher = world.open();
  watcher.create({ k: 'k', end: 'l', startRevision, prevKv: true });
  world.hub.catchUp(1000);
  expect(world.history.kvReads).toBe(4);
  world.settle();
  const keys = watcher.sink
    .take()
    .flatMap(({ events }) => events.map((event) => decodeKeyValue(decodeEvent(event).prevKv!).key));
  expect(keys.map(text)).toEqual(Array.from({ length: 300 }, (_, i) => `k${i}`));
});
