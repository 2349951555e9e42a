/**
 * Large revisions are matched, encoded and sent in slices. Watchers still get the same events, in one response per
 * revision.
 */
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import type { WatchCreateRequest, WatchResponse } from '#core/gen/rpc.ts';
import { decodeEvent, decodeKeyValue } from '#core/gen/mvccpb.ts';
import { type TestStream, type Write, World, bytes, eventsOf } from './world.ts';

const SEEDS = 60;
const STEPS = 60;

function revisionOf(response: WatchResponse, at: number): number {
  const event = response.events.at(at);
  const kv = event === undefined ? undefined : decodeEvent(event).kv;
  return kv === undefined ? 0 : decodeKeyValue(kv).modRevision;
}

/** Expects each revision in one response, or in responses that are marked as fragments. */
function expectWholeRevisions({ sink }: TestStream, id: bigint): void {
  const responses = sink.responses.filter(({ watchId, events }) => watchId === id && events.length > 0);
  for (const [i, response] of responses.entries()) {
    const next = responses[i + 1];
    if (next === undefined) continue;
    if (revisionOf(response, -1) === revisionOf(next, 0)) expect(response.fragment).toBe(true);
  }
}

function randomWatch(random: SeededRandom, currentRev: number): Partial<WatchCreateRequest> {
  return {
    key: bytes(random.below(4) === 0 ? 'k3' : 'k'),
    rangeEnd: bytes(['', 'k5', 'l', '\0'][random.below(4)] as string),
    prevKv: random.below(2) === 0,
    fragment: random.below(3) === 0,
    filters: [[], [], [0], [1]][random.below(4)] as number[],
    startRevision: random.below(3) === 0 ? 1 + random.below(currentRev + 3) : 0,
  };
}

describe('a large revision', () => {
  test.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
    'yields the same events whether or not it is processed in slices, seed %i',
    (seed) => {
      const random = new SeededRandom(seed);
      const options = { fragmentBytes: 200, revisionEventsMax: 1 + random.below(4) };
      const worlds = [new World(options), new World({ fragmentBytes: 200, revisionEventsMax: 1_000_000 })] as const;
      const streams = worlds.map((world) => world.open());
      const ids: bigint[] = [];
      for (let step = 0; step < STEPS; step++) {
        const choice = random.below(8);
        if (choice === 0) {
          const request = { ...randomWatch(random, worlds[0].history.currentRev), watchId: BigInt(step + 1) };
          for (const stream of streams) stream.create(request);
          ids.push(request.watchId);
        } else if (choice === 1) worlds[0].hub.catchUp(1 + random.below(6));
        else if (choice === 2) streams[0]?.drain();
        else {
          const writes = Array.from({ length: 1 + random.below(12) }, (_, i): Write => {
            return [`k${i}`, random.below(3) === 0 ? undefined : 'v'.repeat(random.below(60))];
          });
          if (random.below(2) === 0) worlds[0].writeLarge(...writes);
          else worlds[0].write(...writes);
          worlds[1].write(...writes);
        }
      }
      for (const world of worlds) world.settle();
      const [sliced, unsliced] = streams as [TestStream, TestStream];
      for (const id of ids) {
        expect(eventsOf(sliced, id), `watch ${id}`).toEqual(eventsOf(unsliced, id));
        expectWholeRevisions(sliced, id);
      }
      expect(worlds[0].hub.owesHistory).toBe(false);
      expect(worlds[0].hub.stats.eventsSent).toBe(worlds[1].hub.stats.eventsSent);
    },
  );

  test.each([1, 2, 3, 4, 5])(
    'is delivered completely or its watch is cancelled, with a compaction after %i slices',
    (slices) => {
      const world = new World({ revisionEventsMax: 2 });
      const stream = world.open();
      stream.create({ k: 'k', end: 'l' });
      world.writeLarge(...Array.from({ length: 7 }, (_, i): Write => [`k${i}`, 'v']));
      world.put('x');
      for (let slice = 0; slice < slices; slice++) world.hub.catchUp(1);
      world.history.compact(world.history.currentRev);
      world.settle();
      const events = stream.sink.responses.flatMap((response) => response.events).length;
      const isCancelled = stream.sink.responses.some(({ compactRevision }) => compactRevision > 0);
      expect(events).toBe(isCancelled ? 0 : 7);
      expect(world.hub.owesHistory).toBe(false);
    },
  );

  test('does not delay watchers of other keys, and stays pending for watchers of its own keys', () => {
    const world = new World({ revisionEventsMax: 2 });
    const [own, other] = [world.open(), world.open()];
    own.create({ k: 'k', end: 'l' });
    other.create({ k: 'x' });
    let delivered = 0;
    world.hub.onDelivered = () => delivered++;
    world.writeLarge(['k1', 'a'], ['k2', 'b'], ['k3', 'c']);
    world.put('x');
    expect([eventsOf(own, 0n).length, eventsOf(other, 0n).length, world.hub.owesHistory]).toEqual([0, 1, true]);
    world.settle(1);
    expect([eventsOf(own, 0n).length, delivered, world.hub.owesHistory]).toEqual([3, 1, false]);
  });
});
