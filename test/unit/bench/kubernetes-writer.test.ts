import { expect, test } from 'vitest';
import { namespacedKeys, resource } from '../../../bench/kubernetes/resources.ts';
import { Tally } from '../../../bench/kubernetes/tally.ts';
import { Writer } from '../../../bench/kubernetes/writer.ts';
import { CallError, type Client } from '../../../bench/load/client.ts';
import { decodeTxnRequest, encodeTxnResponse } from '#core/gen/rpc.ts';
import { encodeDeleted } from '#core/mvcc/key-value.ts';

/** A writer of one object, and a store that holds that object's mod revision. */
function setUp() {
  const store = { modRevision: 0, errorAfterApply: undefined as CallError | undefined };
  const client = {
    unary: async (_path: string, message: Uint8Array) => {
      const succeeded = (decodeTxnRequest(message).compare[0]?.modRevision ?? 0) === store.modRevision;
      if (succeeded) store.modRevision++;
      const error = store.errorAfterApply;
      store.errorAfterApply = undefined;
      if (error !== undefined) throw error;
      return encodeTxnResponse({ succeeded, header: { revision: store.modRevision } });
    },
    range: async ({ key }: { key: Uint8Array }) => ({ kvs: [encodeDeleted(key, store.modRevision)] }),
  } as unknown as Client;
  const [writer, tally] = [new Writer(), new Tally(0)];
  const write = { resource: resource(namespacedKeys('pods'), 100, 0), object: 0, isDelete: false };
  const put = (dueMs = performance.now()): void => writer.issue(client, write, dueMs, tally);
  return { store, writer, tally, put };
}

test('writes of one object wait for each other, and their latency counts from the scheduled time', async () => {
  const { store, writer, tally, put } = setUp();
  const dueMs = performance.now();
  await new Promise((resolve) => setTimeout(resolve, 30));
  for (let i = 0; i < 3; i++) put(dueMs);
  await writer.drain();
  expect([store.modRevision, tally.writes.count]).toEqual([3, 3]);
  expect(tally.writes.percentileMs(1)).toBeGreaterThan(25);
});

test('a write that timed out is counted, and the next one succeeds although the first was applied', async () => {
  const { store, writer, tally, put } = setUp();
  store.errorAfterApply = new CallError('/Txn', 14, 'timed out');
  put();
  put();
  await writer.drain();
  expect([...tally.failures.writes]).toEqual([['timed out', 1]]);
  expect([store.modRevision, tally.writes.count]).toEqual([2, 1]);
});

test('an unexpected mod revision in a guarded write fails the benchmark run', async () => {
  const { store, writer, put } = setUp();
  store.modRevision = 9;
  put();
  await expect(writer.drain()).rejects.toThrow(/guard on mod revision 0 .* it has 9/);
});

test('a lost connection ends the run', async () => {
  const { store, writer, put } = setUp();
  store.errorAfterApply = new CallError('/Txn', -1, 'the server closed the connection');
  put();
  await expect(writer.drain()).rejects.toThrow('closed the connection');
});
