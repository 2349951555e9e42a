/** The rules of one Watch RPC: IDs, responses, rejections, cancellation and progress. */
import { describe, expect, it } from 'vitest';
import type { WatchResponse } from '#core/gen/rpc.ts';
import { bytes, text, World } from './world.ts';

/** The fields that differ from their defaults, with the header's revision as `@`. */
function summarize(response: WatchResponse): Record<string, unknown> {
  const { header, events, ...fields } = response;
  const set = Object.entries(fields).filter(([, value]) => value !== false && value !== 0 && value !== '');
  return {
    ...Object.fromEntries(set),
    '@': header?.revision,
    ...(events.length > 0 ? { events: events.length } : {}),
  };
}

const REFUSED = { watchId: -1n, created: true, canceled: true };

describe('WatchStream, creating', () => {
  it('allocates ids from 0 upwards, skips those in use, and does not reuse its own', () => {
    const stream = new World().open();
    const ids = [0n, 0n, 3n, 0n, 0n, 1000n].map((watchId) => stream.create({ k: 'a', watchId })[0]!.watchId);
    expect(ids).toEqual([0n, 1n, 3n, 2n, 4n, 1000n]);
    stream.cancel(4n);
    expect(stream.create({ k: 'a' })[0]!.watchId).toBe(5n);
    expect(stream.create({ k: 'a', watchId: 4n })[0]).toMatchObject({ watchId: 4n, created: true, canceled: false });
  });

  it('responds with the current revision and the header of this member', () => {
    const world = new World();
    world.put('a');
    const [created] = world.open().create({ k: 'a' });
    expect(created!.header).toEqual({
      clusterId: 0xc1n,
      memberId: 0x8e9e05c52164694dn,
      revision: 2,
      raftTerm: 3,
      leaderId: 7n,
    });
    expect(summarize(created!)).toEqual({ watchId: 0n, created: true, '@': 2 });
  });

  it('sends created before any event, also from history', () => {
    const world = new World();
    world.put('a');
    const stream = world.open();
    stream.create({ k: 'a', startRevision: 1 });
    world.put('a');
    world.settle();
    expect(stream.sink.take().map(summarize)).toEqual([
      { watchId: 0n, created: true, '@': 2 },
      { watchId: 0n, '@': 3, events: 2 },
    ]);
  });

  it('rejects an empty range, a negative start revision and an ID in use, without closing the stream', () => {
    const world = new World();
    world.put('a');
    const stream = world.open();
    stream.create({ k: 'a', watchId: 7n });
    const empty = 'mvcc: watcher range is empty';
    expect(stream.create({ k: 'b', end: 'a' }).map(summarize)).toEqual([{ ...REFUSED, '@': 2, cancelReason: empty }]);
    expect(stream.create({ k: 'b', end: 'b' }).map(summarize)).toEqual([{ ...REFUSED, '@': 2, cancelReason: empty }]);
    const past = 'etcdserver: mvcc: required revision has been compacted';
    expect(stream.create({ k: 'a', startRevision: -1 }).map(summarize)).toEqual([
      { ...REFUSED, '@': 2, cancelReason: past },
    ]);
    expect(stream.create({ k: 'b', end: 'a', startRevision: -1 })[0]).toMatchObject({ cancelReason: past });
    const used = 'mvcc: duplicate watch ID provided on the WatchStream';
    expect(stream.create({ k: 'a', watchId: 7n }).map(summarize)).toEqual([{ ...REFUSED, '@': 2, cancelReason: used }]);
    world.put('a');
    expect(stream.sink.take().at(-1)).toMatchObject({ watchId: 7n, canceled: false });
    expect(stream.stream.size).toBe(1);
  });

  it('checks permissions with the range exactly as requested', () => {
    const checked: string[] = [];
    const denied = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    const stream = new World().open((key, end) => {
      checked.push(`${text(key)},${text(end)}`);
      return text(key) === 'x' ? denied : undefined;
    });
    expect(stream.create({ k: 'x' }).map(summarize)).toEqual([{ ...REFUSED, '@': 1, cancelReason: denied }]);
    expect(stream.create({ k: '', end: '\0' })[0]).toMatchObject({ created: true, canceled: false });
    expect(checked).toEqual(['x,', '\0,\0']);
  });

  it("rejects a watcher above the hub's limit", () => {
    const stream = new World({ watchersMax: 1 }).open();
    expect(stream.create({ k: 'a' }).map(summarize)).toEqual([{ watchId: 0n, created: true, '@': 1 }]);
    const reason = 'etcdserver: too many requests';
    expect(stream.create({ k: 'a' }).map(summarize)).toEqual([{ ...REFUSED, '@': 1, cancelReason: reason }]);
  });

  it.for(['count', 'key size', 'memory'])('leaves the last tenth of the %s of watchers to other users', (limit) => {
    const world = new World({
      ...(limit === 'count' && { watchersMax: 40 }),
      ...(limit === 'key size' && { keyBytesMax: 41 }),
    });
    const space = { freeBytes: 40 * 1025 + 1, totalBytes: 40 * 1025 + 1 };
    const setWatchBytes = (bytes: number): void => void (space.freeBytes = space.totalBytes - bytes);
    if (limit === 'memory')
      world.hub.memory = { isExhausted: false, isShort: false, whenAvailable() {}, setWatchBytes, space };
    const [first, second, other] = [world.open(), world.open(), world.open()];
    for (const { stream } of [first, second]) stream.chargeTo('greedy');
    other.stream.chargeTo('other');
    const admits = (client: typeof first): boolean => client.create({ k: 'a' })[0]?.canceled === false;
    expect(Array.from({ length: 40 }, () => admits(first)).filter(Boolean)).toHaveLength(limit === 'count' ? 37 : 36);
    expect([admits(second), admits(other)]).toEqual([false, true]);
    first.stream.close();
    expect(Array.from({ length: 40 }, () => admits(other)).filter(Boolean).length).toBeGreaterThan(34);
    expect(admits(second)).toBe(true);
  });

  it('reports the memory of its watchers, and rejects a watcher while that memory is exhausted', () => {
    const world = new World();
    const reported: number[] = [];
    const memory = {
      isExhausted: false,
      isShort: false,
      whenAvailable() {},
      setWatchBytes: (bytes: number) => void reported.push(bytes),
    };
    world.hub.memory = memory;
    const stream = world.open();
    stream.create({ k: 'a' });
    memory.isExhausted = true;
    const reason = 'etcdserver: too many requests';
    expect(stream.create({ k: 'a' }).map(summarize)).toEqual([{ ...REFUSED, '@': 1, cancelReason: reason }]);
    stream.cancel(0n);
    expect(reported).toEqual([1025, 0]);
  });

  it('sends created and then canceled for a compacted start revision, but accepts the compaction revision itself', () => {
    const world = new World();
    for (let i = 0; i < 9; i++) world.put('a');
    world.history.compact(5);
    const stream = world.open();
    expect(stream.create({ k: 'a', startRevision: 4 }).map(summarize)).toEqual([
      { watchId: 0n, created: true, '@': 10 },
      { watchId: 0n, canceled: true, compactRevision: 5, '@': 0 },
    ]);
    stream.create({ k: 'a', startRevision: 5 });
    world.settle();
    expect(summarize(stream.sink.take().at(-1)!)).toEqual({ watchId: 1n, '@': 10, events: 6 });
  });

  it('reserves the ID of a compacted watch, and ignores progress requests, until the client cancels it', () => {
    const world = new World();
    for (let i = 0; i < 9; i++) world.put('a');
    world.history.compact(5);
    const stream = world.open();
    stream.create({ k: 'z' });
    stream.create({ k: 'a', startRevision: 4, watchId: 6n });
    world.put('a');
    expect(stream.create({ k: 'a', watchId: 6n })[0]).toMatchObject({ watchId: -1n, canceled: true });
    expect(stream.progress()).toEqual([]);
    expect(stream.cancel(6n).map(summarize)).toEqual([{ watchId: 6n, canceled: true, '@': 11 }]);
    expect(stream.cancel(6n)).toEqual([]);
    expect(stream.progress().map(summarize)).toEqual([{ watchId: -1n, '@': 11 }]);
    expect(stream.create({ k: 'a', watchId: 6n })[0]).toMatchObject({ watchId: 6n, canceled: false });
  });

  it('supports a start revision in the future', () => {
    const world = new World();
    const stream = world.open();
    stream.create({ k: 'a', startRevision: 4 });
    for (let i = 0; i < 4; i++) world.put('a');
    expect(stream.sink.take().map(summarize)).toEqual([
      { watchId: 0n, created: true, '@': 1 },
      { watchId: 0n, '@': 4, events: 1 },
      { watchId: 0n, '@': 5, events: 1 },
    ]);
  });

  it('copies the keys of the request, whose buffer may be reused', () => {
    const world = new World();
    const stream = world.open();
    const key = bytes('a');
    const rangeEnd = bytes('c');
    stream.create({ key, rangeEnd });
    key.fill(255);
    rangeEnd.fill(255);
    world.put('b');
    expect(summarize(stream.sink.take().at(-1)!)).toEqual({ watchId: 0n, '@': 2, events: 1 });
  });

  it('ignores an empty request', () => {
    const { stream, sink } = new World().open();
    stream.request({ createRequest: undefined, cancelRequest: undefined, progressRequest: undefined });
    expect(sink.responses).toEqual([]);
  });
});

describe('WatchStream, cancelling', () => {
  it('responds for a known id, is silent for an unknown one, and sends nothing afterwards', () => {
    const world = new World();
    const stream = world.open();
    stream.create({ k: 'a' });
    world.put('a');
    expect(stream.cancel(1n)).toEqual([]);
    expect(stream.cancel(0n).map(summarize)).toEqual([{ watchId: 0n, canceled: true, '@': 2 }]);
    expect(stream.cancel(0n)).toEqual([]);
    stream.sink.take();
    world.put('a');
    expect(stream.sink.take()).toEqual([]);
  });

  it('sends the cancel response after the events already sent, and drops unsent events', () => {
    const world = new World({ streamBacklogBytesMax: 60 });
    const stream = world.open();
    stream.create({ k: 'a' });
    for (let i = 0; i < 9; i++) world.put('a');
    const sent = stream.sink.responses.length;
    expect(sent).toBeLessThan(9);
    stream.cancel(0n);
    stream.drain();
    world.settle();
    expect(stream.sink.responses.slice(sent).map(summarize)).toEqual([{ watchId: 0n, canceled: true, '@': 10 }]);
  });

  it('closing ends all watchers and sends nothing', () => {
    const world = new World();
    const stream = world.open();
    stream.create({ k: 'a' });
    stream.create({ k: '', end: '\0', startRevision: 1 });
    world.put('a');
    stream.sink.take();
    stream.stream.close();
    stream.stream.close();
    world.put('a');
    world.settle();
    stream.progress();
    expect(stream.create({ k: 'a' })).toEqual([]);
    expect(stream.sink.take()).toEqual([]);
    expect(world.hub.stats).toMatchObject({ streams: 0, watchers: 0, backlogBytes: 0, pendingEvents: 0 });
  });

  it('may be closed from within send', () => {
    const world = new World();
    const streams = Array.from({ length: 5 }, () => world.open());
    for (const stream of streams) stream.create({ k: 'a' });
    streams[2]!.sink.onSend = () => {
      for (const { stream } of streams.slice(0, 4)) stream.close();
    };
    world.put('a');
    world.put('a');
    expect(streams[4]!.sink.responses).toHaveLength(3);
    expect(world.hub.stats).toMatchObject({ streams: 1, watchers: 1 });
  });
});

describe('WatchStream, progress', () => {
  it('responds to a progress request only if the stream has watchers, all are synced, and none starts at a future revision', () => {
    const world = new World();
    world.put('a');
    const stream = world.open();
    expect(stream.progress()).toEqual([]);
    stream.create({ k: 'a' });
    expect(stream.progress().map(summarize)).toEqual([{ watchId: -1n, '@': 2 }]);
    stream.create({ k: 'a', startRevision: 2 });
    expect(stream.progress()).toEqual([]);
    world.settle();
    expect(stream.progress().map(summarize)).toEqual([{ watchId: -1n, '@': 2 }]);
    stream.create({ k: 'a', startRevision: 4 });
    expect(stream.progress()).toEqual([]);
    world.put('a');
    expect(stream.progress()).toEqual([]);
    world.put('b');
    expect(stream.progress().map(summarize)).toEqual([{ watchId: -1n, '@': 4 }]);
  });

  it('a periodic tick notifies watchers with progress_notify, except those with recent events or a future start revision', () => {
    const world = new World();
    const stream = world.open();
    stream.create({ k: 'a', progressNotify: true });
    stream.create({ k: 'b', progressNotify: true });
    stream.create({ k: 'c' });
    stream.create({ k: 'd', progressNotify: true, startRevision: 9 });
    world.put('a');
    stream.sink.take();
    world.hub.progressTick();
    expect(stream.sink.take().map(summarize)).toEqual([{ watchId: 1n, '@': 2 }]);
    world.hub.progressTick();
    expect(stream.sink.take().map(summarize)).toEqual([
      { watchId: 0n, '@': 2 },
      { watchId: 1n, '@': 2 },
    ]);
  });

  it('does not notify a watcher that is behind', () => {
    const world = new World();
    world.put('a');
    const stream = world.open();
    stream.create({ k: 'b', progressNotify: true, startRevision: 1 });
    stream.sink.take();
    world.hub.progressTick();
    expect(stream.sink.take()).toEqual([]);
    world.settle();
    world.hub.progressTick();
    expect(stream.sink.take().map(summarize)).toEqual([{ watchId: 0n, '@': 2 }]);
  });
});

describe('WatchStream, fragments', () => {
  const big = (count: number): [string, string][] =>
    Array.from({ length: count }, (_, i) => [`k${i}`, 'v'.repeat(100)]);

  it('splits a large response between events for watchers that set fragment, and marks all but the last part', () => {
    const world = new World({ fragmentBytes: 400 });
    const stream = world.open();
    stream.create({ k: '', end: '\0', fragment: true });
    stream.create({ k: '', end: '\0' });
    stream.sink.take();
    world.write(...big(7));
    const responses = stream.sink.take();
    const unfragmented = responses.filter(({ watchId }) => watchId === 1n);
    expect(unfragmented.map(summarize)).toEqual([{ watchId: 1n, '@': 2, events: 7 }]);
    const fragments = responses.filter(({ watchId }) => watchId === 0n);
    expect(fragments.map(summarize)).toEqual([
      { watchId: 0n, '@': 2, fragment: true, events: 3 },
      { watchId: 0n, '@': 2, fragment: true, events: 3 },
      { watchId: 0n, '@': 2, events: 1 },
    ]);
    expect(fragments.flatMap(({ events }) => events)).toEqual(unfragmented[0]!.events);
  });

  it('sends an event larger than the limit alone', () => {
    const world = new World({ fragmentBytes: 50 });
    const stream = world.open();
    stream.create({ k: '', end: '\0', fragment: true });
    stream.sink.take();
    world.write(...big(3));
    world.write(['one', 'v'.repeat(100)]);
    expect(stream.sink.take().map((response) => [response.fragment, response.events.length])).toEqual([
      [true, 1],
      [true, 1],
      [false, 1],
      [false, 1],
    ]);
  });
});
