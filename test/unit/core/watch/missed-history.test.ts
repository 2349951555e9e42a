/** History for watchers that fell behind recently. The model test in test/property/watch checks the events' content. */
import { describe, expect, it } from 'vitest';
import { decodeEvent } from '#core/gen/mvccpb.ts';
import { joinSegments } from '#core/watch/segments.ts';
import type { WatchHubOptions } from '#core/watch/watch-hub.ts';
import { eventsOf, type TestStream, World } from './world.ts';

/** A watcher of key `k` whose stream is full before the first write. */
function stalled(options: Partial<WatchHubOptions> = {}): { world: World; stream: TestStream } {
  const world = new World(options);
  const stream = world.open();
  stream.sink.backlogBytes = 1e9;
  stream.create({ k: 'k', prevKv: true });
  return { world, stream };
}

describe('missed events', () => {
  it('use no memory while all watchers are synced', () => {
    const { world, stream } = stalled();
    world.put('other');
    expect(world.hub.stats.missedBytes).toBe(0);
    world.put('k');
    expect(world.hub.stats.missedBytes).toBeGreaterThan(0);
    stream.drain();
    world.settle();
    expect([world.hub.stats.missedBytes, world.history.reads]).toEqual([0, 0]);
  });

  it('are read from the store once the index has dropped them', () => {
    const { world, stream } = stalled({ missedIndexBytesMax: 4096 });
    for (let i = 0; i < 100; i++) world.put('k');
    expect(world.hub.stats.missedBytes).toBeLessThanOrEqual(4096);
    stream.drain();
    world.settle(10);
    expect(eventsOf(stream, 0n)).toHaveLength(100);
    expect(world.history.reads).toBe(8);
  });

  it('are still used after a large revision, which is read from the store', () => {
    const { world, stream } = stalled();
    world.put('k', 'a');
    world.writeLarge(['k', 'b']);
    for (let i = 0; i < 20; i++) world.put('k');
    stream.drain();
    world.settle(1);
    expect([eventsOf(stream, 0n).length, world.history.reads]).toEqual([22, 1]);
  });

  it('are forgotten when a snapshot replaces the store', () => {
    const { world } = stalled();
    world.put('k');
    world.hub.restored();
    expect(world.hub.stats.missedBytes).toBe(0);
  });

  it('lose their prev_kv to a compaction, even if another watcher has already been sent it', () => {
    const { world, stream: first } = stalled();
    const second = world.open();
    second.sink.backlogBytes = 1e9;
    world.put('k', 'a');
    second.create({ k: 'k', prevKv: true });
    world.put('k', 'b');
    world.put('k', 'c');
    const hasPrev = (stream: TestStream): boolean[] => {
      stream.drain();
      world.settle();
      return stream.sink.take().flatMap(({ events }) => events.map((event) => decodeEvent(event).prevKv !== undefined));
    };
    expect(hasPrev(first)).toEqual([false, true, true]);
    world.history.compact(3);
    expect(hasPrev(second)).toEqual([false, true]);
  });

  it('are delivered although older revisions are compacted between all slices', () => {
    const { world, stream } = stalled();
    for (let i = 0; i < 20; i++) world.put('other');
    for (let i = 0; i < 3; i++) world.put('k');
    stream.drain();
    for (let revision = 2; revision <= 20; revision++) {
      world.history.compact(revision);
      world.hub.catchUp(1);
    }
    expect(eventsOf(stream, 0n)).toHaveLength(3);
  });

  it('lose their prev_kv to a compaction that comes between reading and sending', () => {
    const { world } = stalled();
    world.put('other');
    world.put('k', 'a');
    world.put('k', 'b');
    const late = world.open();
    late.create({ k: 'k', prevKv: true, startRevision: 4 });
    world.hub.catchUp(1);
    world.history.compact(4);
    world.settle();
    expect(eventsOf(late, 0n)).toEqual(['0 k=b@4 was ']);
  });

  it('are encoded about 1 MiB at a time, although small deletes have large previous values', () => {
    const world = new World();
    const keys = Array.from({ length: 30 }, (_, at) => `k${at}`);
    for (const key of keys) world.put(key, 'v'.repeat(400_000));
    const stream = world.open();
    stream.sink.backlogBytes = 1e9;
    stream.create({ k: 'k', end: 'l', prevKv: true });
    for (const key of keys) world.del(key);
    world.history.kvReads = 0;
    stream.drain();
    world.hub.catchUp(512);
    expect(world.history.kvReads).toBe(3);
  });
});

it('a response references a long value, but copies one that would retain a larger buffer', () => {
  const [short, long, view] = [Uint8Array.of(1), new Uint8Array(5000), new Uint8Array(65_536).subarray(0, 5000)];
  const joined = joinSegments([short, short, long, short, view]);
  const segments = joined instanceof Uint8Array ? [] : joined.segments;
  expect(segments.map(({ buffer }) => buffer.byteLength)).toEqual([2, 5000, 5001]);
  expect(segments[1]).toBe(long);
});
