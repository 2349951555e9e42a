import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { encodeProposal, received } from '#core/apply/proposal.ts';
import { fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { type Entry, EntryType } from '#core/gen/raftpb.ts';
import { encodeTxnRequest } from '#core/gen/rpc.ts';
import { Prefetcher } from '#server/state/prefetcher.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function update(index: number): Entry {
  const key = fromBinaryString(`k${index}`);
  const txn = { compare: [{ key }], success: [{ requestPut: { key } }], failure: [{ requestRange: { key } }] };
  const data = encodeProposal(received('txn', encodeTxnRequest(txn)), { ID: 1n, username: '', authRevision: 0 });
  return { index, term: 1, type: EntryType.EntryNormal, data };
}

function setUp(isCold: boolean) {
  const reads: { keys: string[]; end: () => void }[] = [];
  const prefetch = (keys: readonly Uint8Array[]) =>
    new Promise<void>((resolve) => void reads.push({ keys: keys.map((key) => toBinaryString(key)), end: resolve }));
  const worker = { isCold, prefetch, stop: () => Promise.resolve() };
  const clock = new ManualClock();
  const prefetcher = new Prefetcher(worker, clock, () => {});
  const waiting = () => [1, 2, 3].filter((index) => prefetcher.mustWait(update(index)));
  prefetcher.add([update(1), update(2)]);
  prefetcher.add([update(3)]);
  return { reads, clock, prefetcher, waiting };
}

it('with an uncached database, each entry waits to be applied until a worker has prefetched its keys', async () => {
  const { reads, waiting } = setUp(true);
  expect(waiting()).toEqual([1, 2, 3]);
  reads[0]?.end();
  await setImmediate();
  expect(waiting()).toEqual([3]);
  reads[1]?.end();
  await setImmediate();
  expect(waiting()).toEqual([]);
  expect(reads.map(({ keys }) => keys)).toEqual([['k1', 'k2'], ['k3']]);
});

it('stops waiting for prefetches once the worker thread has hung', () => {
  const { reads, clock, prefetcher, waiting } = setUp(true);
  clock.advance(500);
  prefetcher.add([update(4)]);
  expect([waiting(), prefetcher.mustWait(update(4)), reads.length]).toEqual([[], false, 1]);
});

it('neither prefetches keys nor delays entries while the database is cached', () => {
  const { reads, waiting } = setUp(false);
  expect([waiting(), reads]).toEqual([[], []]);
});
