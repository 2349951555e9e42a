import { expect, test } from 'vitest';
import { EMPTY, concatBytes, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { Code, type EtcdError } from '#core/base/etcd-error.ts';
import { SortOrder, SortTarget, decodeRangeResponse } from '#core/gen/rpc.ts';
import { decodeKeyValue, encodeKeyValue } from '#core/mvcc/key-value.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { isChunkable, openChunkedRange, type ChunkedMessage } from '#server/api/chunked-range.ts';
import { SELF } from '#server/callers/caller.ts';
import type { Readers } from '#server/state/readers.ts';
import { ALL_KEYS, ChunkedRig } from '../support/chunked-rig.ts';

const KEYS = ['a', 'b', 'c'];
const OLD = ['old', 'old', 'old'];

/** A read at revision 4, of keys that revisions 5 to 7 have overwritten. */
async function setUp(): Promise<{ rig: ChunkedRig; message: ChunkedMessage; endings: EtcdError[] }> {
  const rig = new ChunkedRig();
  for (const key of KEYS) rig.put(key, 'old');
  const message = await rig.open();
  const endings: EtcdError[] = [];
  message.onEnded((error) => endings.push(error));
  for (const key of KEYS) rig.put(key, 'new');
  return { rig, message, endings };
}

async function valuesOf(message: ChunkedMessage): Promise<string[]> {
  const segments: Uint8Array[] = [];
  for (let chunk = await message.next(); chunk !== undefined; chunk = await message.next()) segments.push(...chunk);
  return decodeRangeResponse(concatBytes(...segments)).kvs.map((kv) => toBinaryString(decodeKeyValue(kv).value));
}

function hashOf({ store }: ChunkedRig): unknown {
  const job = store.hashKvJob(0);
  job.step(1000);
  job.close();
  return job.result();
}

test('only a range of KeyValues in ascending key order is chunkable', () => {
  expect(isChunkable({ ...ALL_KEYS, sortOrder: SortOrder.ASCEND, limit: 1, keysOnly: true })).toBe(true);
  const others = [
    { rangeEnd: EMPTY },
    { countOnly: true },
    { sortOrder: SortOrder.DESCEND },
    { sortTarget: SortTarget.MOD },
  ];
  for (const other of others) expect(isChunkable({ ...ALL_KEYS, ...other })).toBe(false);
});

test('a compaction applies at once, and deletes after the read', async () => {
  const { rig, message } = await setUp();
  rig.compact();
  await rig.advance(1000);
  await expect(rig.open({ ...ALL_KEYS, revision: 4 })).rejects.toMatchObject({ reason: 'Compacted' });
  const hash = hashOf(rig);
  expect(await valuesOf(message)).toEqual(OLD);
  await rig.advance(0);
  expect(rig.store.finishedCompactRev).toBe(7);
  expect(hashOf(rig)).toEqual(hash);
  await rig.advance(0);
  expect(rig.clock.hasTimers).toBe(false);
});

test('a read that delays no compaction is not ended by time or by lack of space', async () => {
  const { rig, message } = await setUp();
  rig.isShortOfSpace = true;
  rig.compact(4);
  await rig.compactor.whenDone();
  await rig.advance(3_600_000);
  expect(await valuesOf(message)).toEqual(OLD);
});

test.each<[string, number, (rig: ChunkedRig) => unknown]>([
  ['a compaction', 300_000, () => {}],
  ['a physical compaction', 300_000, (rig) => rig.compactor.whenDone()],
  ['a compaction while space is short', 100, (rig) => (rig.isShortOfSpace = true)],
])('a read that delays %s ends after %i ms', async (_name, delayMs, prepare) => {
  const { rig, message, endings } = await setUp();
  await rig.advance(600_000);
  rig.compact();
  prepare(rig);
  await rig.advance(delayMs - 1);
  expect(endings).toEqual([]);
  await rig.advance(1);
  expect(endings).toMatchObject([{ code: Code.Unavailable }]);
  await expect(message.next()).rejects.toBe(endings[0]);
  expect(rig.store.finishedCompactRev).toBe(7);
});

test('a compaction waits for the last of the reads that delay it', async () => {
  const { rig, message } = await setUp();
  const second = await rig.open({ ...ALL_KEYS, revision: 4 });
  rig.compact();
  message.close();
  await rig.advance(1000);
  expect(await valuesOf(second)).toEqual(OLD);
});

test('a read that delays a compaction keeps its deadline when another read finishes', async () => {
  const { rig, endings } = await setUp();
  const second = await rig.open({ ...ALL_KEYS, revision: 4 });
  rig.compact();
  second.close();
  expect(rig.compactor.holds.size).toBe(1);
  await rig.advance(300_000);
  expect(endings).toMatchObject([{ code: Code.Unavailable }]);
  expect(rig.store.finishedCompactRev).toBe(7);
});

test('a read has a deadline after an earlier read has delayed a compaction and finished', async () => {
  const { rig, message } = await setUp();
  rig.compact();
  message.close();
  const later = await rig.open();
  rig.put('c', 'newer');
  rig.compact();
  await rig.advance(300_000);
  await expect(later.next()).rejects.toMatchObject({ code: Code.Unavailable });
});

test('a hold that has reached its deadline delays no compaction, even if its owner never releases it', async () => {
  const { rig, message } = await setUp();
  const endings: EtcdError[] = [];
  rig.compactor.holds.hold(4, (error) => endings.push(error));
  message.close();
  rig.compact();
  await rig.advance(300_000);
  expect([endings.length, rig.store.finishedCompactRev]).toEqual([1, 7]);
});

test('a compacted revision cannot be held, even while its deletion waits', async () => {
  const { rig } = await setUp();
  rig.compact();
  expect(() => rig.compactor.holds.hold(6, () => {})).toThrow('a compacted revision cannot be held');
});

test('overlapping reads do not starve a compaction, and each has its own deadline', async () => {
  const { rig, message } = await setUp();
  rig.compact();
  await rig.advance(290_000);
  const later = await rig.open();
  rig.put('c', 'newer');
  rig.compact();
  message.close();
  await rig.advance(290_000);
  expect([rig.store.finishedCompactRev, rig.store.compactRev]).toEqual([7, 8]);
  expect(await valuesOf(later)).toEqual(['new', 'new', 'new']);
});

test("a snapshot's installation ends a read within a chunk, and does not wait for it", async () => {
  const { rig, message, endings } = await setUp();
  rig.compact();
  const [chunk] = await Promise.allSettled([message.next(), rig.compactor.suspend()]);
  expect(chunk).toMatchObject({ reason: { code: Code.Unavailable } });
  message.onEnded((error) => endings.push(error));
  expect(endings).toHaveLength(2);
});

test.each(
  KEYS.flatMap((key) => [
    [key, 'o'],
    [key, 'older'],
  ]),
)('key %s with the unindexed value "%s" fails the read', async (key, value) => {
  const { rig, message } = await setUp();
  const main = 2 + KEYS.indexOf(key);
  const kv = encodeKeyValue(fromBinaryString(key), main, main, 1, fromBinaryString(value), 0n);
  rig.store.buffer.put('rev', encodeRevision(main, 0), kv);
  await expect(valuesOf(message)).rejects.toMatchObject({ code: Code.DataLoss });
  await expect(message.next()).rejects.toMatchObject({ code: Code.DataLoss });
});

test('a read that is cancelled while it is measured holds nothing', async () => {
  const rig = new ChunkedRig();
  const opening = openChunkedRange(rig, { ...SELF, cancelled: true }, ALL_KEYS, undefined);
  await expect(opening).rejects.toThrow('context canceled');
  rig.put('a', 'new');
  rig.compact();
  expect(rig.store.finishedCompactRev).toBe(2);
});

test('the main thread takes over from a reader thread that fails', async () => {
  const { rig } = await setUp();
  const failing = { next: () => Promise.reject(new Error('exited')), close: () => {} };
  rig.readers = { keysMin: -1, hold: () => {}, begin: () => failing } as unknown as Readers;
  expect(await valuesOf(await rig.open({ ...ALL_KEYS, revision: 4 }))).toEqual(OLD);
  expect(rig.errors).toHaveLength(1);
});
