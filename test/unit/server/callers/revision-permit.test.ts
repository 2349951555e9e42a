/** Watchers of a revision whose previous values are large in relation to the memory. */
import { expect, test } from 'vitest';
import { received } from '#core/apply/proposal.ts';
import { decodeEvent } from '#core/gen/mvccpb.ts';
import { encodeDeleteRangeRequest, encodeTxnRequest, type WatchCreateRequest } from '#core/gen/rpc.ts';
import type { WatchStream } from '#core/watch/watch-stream.ts';
import { createRequest, RecordingSink } from '../../core/watch/world.ts';
import { firstKeys, keyAt, LargeValueRig, MIB, VALUE_BYTES } from '../support/large-value-rig.ts';

const HUGE = 40;
const LARGE = 20;

class Watch {
  readonly sink = new RecordingSink();
  readonly stream: WatchStream;

  constructor(rig: LargeValueRig, request: Partial<WatchCreateRequest> = {}) {
    this.stream = rig.hub.openStream(this.sink);
    this.stream.request(createRequest({ ...firstKeys(999), prevKv: true, ...request }));
    this.sink.take();
  }

  /** Each response as its number of events and of previous values, or as its compact revision. */
  get seen(): unknown[] {
    return this.sink.responses.map(({ events, canceled, compactRevision }) => {
      const previous = events.filter((event) => (decodeEvent(event).prevKv?.length ?? 0) > VALUE_BYTES);
      return canceled ? { compactRevision } : [events.length, previous.length];
    });
  }
}

function deleteAll(rig: LargeValueRig): void {
  rig.apply(received('deleteRange', encodeDeleteRangeRequest(firstKeys(999))));
}

test.for(['a delete', 'the end of a lease'])(
  'after %s that cannot fit, only the watchers with prev_kv are cancelled, live and from history',
  async (kind) => {
    const rig = new LargeValueRig();
    rig.apply({ kind: 'leaseGrant', request: { ID: 1n, TTL: 100 } });
    rig.fill(HUGE, 1n);
    const [live, plain] = [new Watch(rig), new Watch(rig, { prevKv: false })];
    const narrow = new Watch(rig, firstKeys(LARGE));
    if (kind === 'a delete') deleteAll(rig);
    else rig.apply({ kind: 'leaseRevoke', request: { ID: 1n } });
    const revision = rig.store.currentRev;
    await rig.settle();
    const resumed = new Watch(rig, { startRevision: revision });
    const relisted = new Watch(rig, { startRevision: revision + 1 });
    await rig.settle();
    for (const { seen } of [live, resumed]) expect(seen).toEqual([{ compactRevision: revision + 1 }]);
    expect([plain.seen, narrow.seen]).toEqual([[[HUGE, 0]], [[LARGE, LARGE]]]);
    expect(rig.pool.refusals.count('response-size')).toBe(2);
    expect(rig.pool.longReads.usedBytes).toBe(0);
    expect(rig.hub.owesHistory).toBe(false);
    rig.fill(1);
    expect(relisted.seen).toEqual([[1, 0]]);
  },
);

test('a watcher gets the revisions before one that cannot fit', async () => {
  const rig = new LargeValueRig().fill(HUGE);
  const startRevision = rig.store.currentRev;
  deleteAll(rig);
  const watch = new Watch(rig, { startRevision });
  await rig.settle();
  expect(watch.seen).toEqual([[1, 0], { compactRevision: startRevision + 2 }]);
});

test('history is read in parts if a revision has put many large values', async () => {
  const rig = new LargeValueRig().fill(HUGE);
  const success = Array.from({ length: HUGE }, (_, at) => ({ requestPut: { key: keyAt(at), ignoreValue: true } }));
  rig.apply(received('txn', encodeTxnRequest({ success })));
  const revision = rig.store.currentRev;
  expect(rig.store.history(revision, 1000, 4 * MIB, 256)).toEqual({ revisions: [], nextRevision: revision });
  expect(rig.store.historyPart(revision, 0, 256).nextSub).toBe(8);
  const watch = new Watch(rig, { ...firstKeys(LARGE), prevKv: false, startRevision: revision });
  await rig.settle();
  expect(watch.seen).toEqual([[LARGE, 0]]);
});

test('with plenty of memory, the same revision is delivered whole', async () => {
  const rig = new LargeValueRig(1024 * MIB).fill(HUGE);
  const watch = new Watch(rig);
  deleteAll(rig);
  await rig.settle();
  expect(watch.seen).toEqual([[HUGE, HUGE]]);
});

test('a revision that fits waits for memory in use, and no compaction waits for it', async () => {
  const rig = new LargeValueRig().fill(LARGE);
  const watch = new Watch(rig);
  const undelivered = rig.pool.events.charge(10 * MIB);
  deleteAll(rig);
  await rig.settle();
  expect(watch.seen).toEqual([]);
  expect(rig.hub.owesHistory).toBe(false);
  undelivered.release();
  await rig.settle();
  expect(watch.seen).toEqual([[LARGE, LARGE]]);
  expect(rig.pool.longReads.usedBytes).toBe(0);
});

test('a watcher that leaves ends the wait for memory', async () => {
  const rig = new LargeValueRig().fill(LARGE);
  const watch = new Watch(rig);
  rig.pool.events.charge(10 * MIB);
  deleteAll(rig);
  await rig.settle();
  expect(rig.pool.longReads.wantedBytes).toBeGreaterThan(0);
  watch.stream.close();
  expect(rig.pool.longReads.wantedBytes).toBe(0);
});

test.for([
  [10, [[10, 10]]],
  [LARGE, [{ compactRevision: LARGE + 3 }]],
] as const)('a full process cancels only above what the plan assures: %d values', async ([count, seen]) => {
  const rig = new LargeValueRig().fill(count);
  rig.pool.isProcessFull = () => true;
  const watch = new Watch(rig);
  deleteAll(rig);
  await rig.settle();
  expect(watch.seen).toEqual(seen);
});
