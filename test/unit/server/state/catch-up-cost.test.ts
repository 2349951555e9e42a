/** Counts the work per event of watchers that catch up and of watchers that keep up, on a real store. */
import { describe, expect, it, vi } from 'vitest';
import { DEFAULT_WATCH_HUB_OPTIONS, WatchHub } from '#core/watch/watch-hub.ts';
import type { WatchStream } from '#core/watch/watch-stream.ts';
import { WatchSource } from '#server/state/watch-source.ts';
import { StoreRig } from '../../../model/mvcc-rig.ts';
import { bytes, createRequest } from '../../core/watch/world.ts';

const HEADERS = { clusterId: 1n, memberId: 1n, raftTerm: 1, leaderId: 1n };
const SERVERS = 3;
const KEYS = 20;
const WRITES = 600;
const RESOURCES = ['pods', 'pods', 'pods', 'nodes', 'leases'] as const;
const LEASE_BYTES = 500;

/** Bytes per byte written. */
interface Work {
  /** Values that the store has read. */
  readonly read: number;
  /** Memory in responses that is not a value as the store returned it. */
  readonly copied: number;
}

interface Client {
  readonly stream: WatchStream;
  readonly sink: { backlogBytes: number };
}

/** API servers, each with a watch of every resource on a stream of its own. */
class Servers {
  readonly clients: Client[] = [];
  readonly rig = StoreRig.inMemory();
  readonly hub = new WatchHub(new WatchSource(this.rig.store, undefined), HEADERS, DEFAULT_WATCH_HUB_OPTIONS, () => {});
  readonly #objectBytes: number;
  readonly #values = new Set<ArrayBufferLike>();
  readonly #sent = new Set<ArrayBufferLike>();
  #readBytes = 0;
  #writtenBytes = 0;

  constructor(objectBytes: number) {
    this.#objectBytes = objectBytes;
    for (let at = 0; at < KEYS * RESOURCES.length; at++) this.write(at);
    this.#writtenBytes = 0;
    this.#countReads();
    for (let server = 0; server < SERVERS; server++) {
      for (const resource of new Set(RESOURCES)) this.#watch(resource, BigInt(server));
    }
  }

  write(at: number): void {
    const resource = RESOURCES[at % RESOURCES.length];
    const value = new Uint8Array(resource === 'leases' ? LEASE_BYTES : this.#objectBytes);
    const txn = this.rig.store.begin();
    txn.put(bytes(`${resource}/${at % (KEYS * RESOURCES.length)}`), value, 0n);
    const { revision } = txn;
    const events = txn.end();
    for (const { kv } of events) this.#values.add(kv.buffer);
    this.#writtenBytes += value.length;
    this.hub.notify(revision, events);
  }

  drain(clients: readonly Client[]): void {
    for (const { sink, stream } of clients) {
      sink.backlogBytes = 0;
      stream.drained();
    }
    while (this.hub.catchUp(512));
  }

  work(): Work {
    expect(this.hub.stats).toMatchObject({ slowWatchers: 0, eventsSent: SERVERS * WRITES });
    const copies = [...this.#sent].filter((buffer) => !this.#values.has(buffer));
    const copiedBytes = copies.reduce((sum, { byteLength }) => sum + byteLength, 0);
    return { read: this.#readBytes / this.#writtenBytes, copied: copiedBytes / this.#writtenBytes };
  }

  #watch(resource: string, watchId: bigint): void {
    const sink = {
      backlogBytes: 0,
      send: (segment: Uint8Array): void => {
        sink.backlogBytes += segment.length;
        this.#sent.add(segment.buffer);
      },
      sendSegments: (segments: readonly Uint8Array[]): void => {
        for (const segment of segments) sink.send(segment);
      },
    };
    const stream = this.hub.openStream(sink);
    stream.request(
      createRequest({ key: bytes(`${resource}/`), rangeEnd: bytes(`${resource}0`), prevKv: true, watchId }),
    );
    this.clients.push({ stream, sink });
  }

  #countReads(): void {
    const { store, buffer } = this.rig;
    const count = (value: Uint8Array | undefined): Uint8Array | undefined => {
      this.#readBytes += value?.length ?? 0;
      if (value !== undefined) this.#values.add(value.buffer);
      return value;
    };
    const get = buffer.get.bind(buffer);
    vi.spyOn(buffer, 'get').mockImplementation((table, key) =>
      table === 'rev' ? count(get(table, key)) : get(table, key),
    );
    const history = store.history.bind(store);
    vi.spyOn(store, 'history').mockImplementation((...limits) => {
      const slice = history(...limits);
      for (const { events } of slice.revisions) for (const { kv } of events) count(kv);
      return slice;
    });
  }
}

function keepingUp(objectBytes: number): Work {
  const servers = new Servers(objectBytes);
  for (let at = 0; at < WRITES; at++) {
    servers.write(at);
    servers.drain(servers.clients);
  }
  return servers.work();
}

/** The streams are full before the first write, and drain after the last. */
function catchingUp(objectBytes: number, order: 'together' | 'one by one'): Work {
  const servers = new Servers(objectBytes);
  for (const { sink, stream } of servers.clients) {
    sink.backlogBytes = DEFAULT_WATCH_HUB_OPTIONS.streamBacklogBytesMax;
    stream.request({ createRequest: undefined, cancelRequest: undefined, progressRequest: {} });
  }
  for (let at = 0; at < WRITES; at++) servers.write(at);
  expect(servers.hub.stats.eventsSent).toBe(0);
  const groups = order === 'together' ? [servers.clients] : servers.clients.map((client) => [client]);
  while (servers.hub.stats.slowWatchers > 0) for (const clients of groups) servers.drain(clients);
  return servers.work();
}

describe.each([15_000, 40_000])('three API servers that watch objects of %i bytes with prev_kv', (objectBytes) => {
  it('cost one read per event and no copy while they keep up', () => {
    const { read, copied } = keepingUp(objectBytes);
    expect.soft(read).toBeCloseTo(1, 1);
    expect.soft(copied).toBeLessThan(0.1);
  });

  it('read only the values that each is sent while they catch up one by one', () => {
    const { read, copied } = catchingUp(objectBytes, 'one by one');
    expect.soft(read).toBeCloseTo(2 * SERVERS, 1);
    expect.soft(copied).toBeLessThan(0.1);
  });

  it('cost one more read per event, of its own value, and no copy while they catch up together', () => {
    const { read, copied } = catchingUp(objectBytes, 'together');
    expect.soft(read).toBeCloseTo(2, 1);
    expect.soft(copied).toBeLessThan(0.1);
  });
});
