/** The real storage thread, on a real database file. */
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { fromBinaryString } from '#core/base/bytes.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { StorageThread } from '#adapters/workers/storage-thread.ts';
import { defragment } from '../../conformance/backend/support.ts';
import { StoreRig } from '../../model/mvcc-rig.ts';
import { lmdbOf, openSmallDatabase } from '../../support/databases.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const KEY = fromBinaryString('key');
const ABSENT = fromBinaryString('absent');
const VALUE = Buffer.alloc(20_000, 'prefetched');

async function setUp() {
  const dir = tempDir('quorate-storage-');
  const path = join(dir, 'data.mdb');
  // Without a journal, because a prefetch ignores the keys in it.
  const rig = new StoreRig(openSmallDatabase(path, 0));
  const errors: unknown[] = [];
  const thread = new StorageThread(lmdbOf(rig.backend), {
    ...silentLogger,
    warn: (_, fields) => void errors.push(fields?.['error']),
  });
  onTestFinished(async () => {
    await thread.stop();
    rig.close();
  });
  const txn = rig.store.begin();
  txn.put(KEY, VALUE, 0n);
  txn.end();
  await rig.flushed();
  await until('the thread is ready', async () => (await thread.prefetch([])?.then(() => true)) === true);
  return { rig, path, thread, errors };
}

it("reads a key's value, and only logs that it is damaged", async () => {
  const { path, thread, errors } = await setUp();
  const fd = openSync(path, 'r+');
  writeSync(fd, 'X', readFileSync(path).indexOf(VALUE) + 10_000);
  closeSync(fd);
  await thread.prefetch([ABSENT]);
  expect(errors).toEqual([]);
  await thread.prefetch([ABSENT, KEY]);
  expect(errors).toEqual([expect.stringContaining('a value has a wrong checksum')]);
});

it('continues after a defragmentation has replaced the file', async () => {
  const { rig, thread, errors } = await setUp();
  await Promise.all([thread.prefetch([KEY]), defragment(rig.backend)]);
  await expect(thread.prefetch([KEY])).resolves.toBeUndefined();
  expect(errors).toEqual([]);
});

it('ends a running prefetch silently when it stops, and takes no other', async () => {
  const { thread, errors } = await setUp();
  const running = thread.prefetch([KEY]);
  await thread.stop();
  await expect(running).resolves.toBeUndefined();
  expect([thread.prefetch([KEY]), errors]).toEqual([undefined, []]);
});
