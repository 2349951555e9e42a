/** Ranges that reader threads read from the data file while it is written, replaced and closed. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { RangeResponseJob } from '#core/apply/range-response-job.ts';
import { RangeResponseBuilder } from '#core/apply/range-response-builder.ts';
import { must } from '#core/base/assert.ts';
import { concatBytes, fromBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { ReaderThreads } from '#adapters/workers/reader-threads.ts';
import { decodeRangeResponse } from '#core/gen/rpc.ts';
import type { RangeQuery } from '#core/mvcc/range.ts';
import { AMPLE_MEMORY } from '#server/memory-plan.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { WorkerJob, type WorkerJobDeps, hashKv } from '#server/state/worker-job.ts';
import { JobRunner } from '#server/job-runner.ts';
import { SnapshotFileJob } from '#adapters/storage/bbolt/snapshot-file-job.ts';
import type { WorkerRead } from '#server/api/read-admission.ts';
import type { WorkerResponse } from '#server/state/readers.ts';
import type { Database } from '#adapters/storage/database/database.ts';
import type { SharedPages } from '#adapters/storage/lmdb/shared-pages.ts';
import { lmdbOf, openSmallDatabase } from '../../support/databases.ts';
import { defragment } from '../../conformance/backend/support.ts';
import { modelQuery } from '../../model/mvcc-model.ts';
import { StoreRig, toQuery } from '../../model/mvcc-rig.ts';
import { toHex } from '../../support/hex.ts';
import { tempDir } from '../../support/temp-dir.ts';

const KEYS = 4000;
/** Some values are large enough for overflow pages. */
const VALUE_BYTES = [0, 100, 1000, 1000, 9000];

let dir = '';
let rig: StoreRig<Database>;
let threads: ReaderThreads;
const plan = { ...AMPLE_MEMORY };

beforeEach(() => {
  dir = tempDir('quorate-threads-');
  rig = new StoreRig(openSmallDatabase(join(dir, 'data.mdb'), 300_000));
  plan.readerThreads = 2;
  threads = new ReaderThreads(lmdbOf(rig.backend), plan, silentLogger);
});

afterEach(async () => {
  await threads.stop();
  await rig.flushed();
  rig.close();
});

function write(random: SeededRandom, count: number): void {
  const txn = rig.store.begin();
  for (let i = 0; i < count; i++) {
    const key = fromBinaryString(`/${random.below(KEYS)}`);
    const length = VALUE_BYTES[random.below(VALUE_BYTES.length)];
    txn.put(key, new Uint8Array(must(length, 'length')).fill(random.below(256)), 0n);
  }
  txn.end();
}

const ALL = toQuery(modelQuery('/', '0'));

/** The first range only starts a thread. */
async function readyThread(): Promise<void> {
  for (let read = begin(); ; read = begin()) {
    if (read !== undefined) {
      await finish(read);
      return;
    }
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

function begin(query: RangeQuery = ALL): WorkerRead<WorkerResponse> | undefined {
  const range = rig.store.offloadRange(query);
  return range && threads.begin(range);
}

async function finish(
  read: WorkerRead<WorkerResponse>,
): Promise<{ keyValues: string[]; count: number; more: boolean }> {
  try {
    while (!(await read.next()));
    const { segments, count, more } = read.result();
    return { keyValues: decodeRangeResponse(concatBytes(...segments)).kvs.map(toHex), count, more };
  } finally {
    read.close();
  }
}

function expected(query: RangeQuery = ALL): object {
  const { kvs, count, more } = rig.store.range(query);
  return { keyValues: kvs.map(toHex), count, more };
}

test(
  'a range on a reader thread sees the state at its start, despite concurrent changes to the data file',
  { timeout: 120_000 },
  async () => {
    const random = new SeededRandom(5);
    for (let i = 0; i < 40; i++) write(random, 200);
    await rig.flushed();
    await readyThread();
    let reads = 0;
    for (let round = 0; round < 60; round++) {
      const { currentRev } = rig.store;
      const query = { ...ALL, revision: round % 3 === 0 ? currentRev - 2 : 0, limit: round % 4 === 0 ? 1500 : 0 };
      const wanted = expected(query);
      const read = begin(query);
      write(random, 100);
      rig.beginFlush();
      if (round % 10 === 9) {
        await rig.flushed();
        await defragment(rig.backend);
        rig.buffer.refreshBase();
      }
      if (read === undefined) continue;
      reads++;
      expect(await finish(read)).toEqual(wanted);
    }
    // Some reads cannot be offloaded, because the file is being changed.
    expect(reads).toBeGreaterThan(40);
  },
);

test(
  "a hash and a snapshot file from a reader thread equal the main thread's, and exclude writes made after the request",
  { timeout: 120_000 },
  async () => {
    const random = new SeededRandom(8);
    const jobs = new JobRunner(new NodeClock());
    const logger = { child: () => logger, debug() {}, info() {}, warn: fail, error: fail };
    const meta = new Map([['consistent_index', new Uint8Array(8)]]);
    for (let round = 0; round < 12; round++) {
      write(random, 1500);
      if (round % 3 === 1) rig.store.compact(rig.store.currentRev - 2);
      if (round % 3 === 2) rig.beginFlush();
      const { store } = rig;
      const parts = { jobs, logger, readers: threads, store } as unknown as WorkerJobDeps;
      const wanted = await jobs.run(store.hashKvJob(0));
      const files = new NodeFileSystem();
      const [here, there] = [join(dir, 'here.db'), join(dir, 'there.db')];
      await jobs.run(new SnapshotFileJob(files, here, rig.buffer.pin(), meta));
      const hash = hashKv(parts, 0);
      const local = new SnapshotFileJob(files, there, rig.buffer.pin(), meta);
      const job = new WorkerJob(parts, { kind: 'snapshot', path: there, meta }, local);
      const written = jobs.run(job, () => job.isBlocked);
      write(random, 100);
      expect(await hash).toEqual(wanted);
      expect(await written).toBe(readFileSync(here).length);
      expect(readFileSync(there).equals(readFileSync(here))).toBe(true);
      for (const path of [here, there]) rmSync(path, { force: true });
      await rig.flushed();
    }
  },
);

function fail(message: string, fields?: object): void {
  throw new Error(`${message} ${JSON.stringify(fields)}`);
}

test('a sorted range with limit 1 reports the memory it holds: all values on the main thread, under 70% on a reader thread', async () => {
  write(new SeededRandom(7), 3 * KEYS);
  await rig.flushed();
  await readyThread();
  const bytes = rig.store.range(ALL).kvs.reduce((sum, kv) => sum + kv.length, 0);
  const query = { ...ALL, limit: 1, sortOrder: 1, sortTarget: 4 };

  const here = new RangeResponseJob(new RangeResponseBuilder(), (taker) => rig.store.rangeJob(query, taker));
  while (!here.step(100));
  const heldHere = here.heldBytes;
  here.close();
  expect(heldHere).toBeGreaterThan(bytes);

  const there = must(begin(query), 'read');
  await there.next();
  await expect.poll(() => there.heldBytes).toBeGreaterThan(bytes / 10);
  // Time in which a thread without a limit would read the rest.
  await new Promise((resolve) => setTimeout(resolve, 300));
  const heldThere = there.heldBytes;
  expect(await finish(there)).toEqual(expected(query));
  expect(heldThere).toBeLessThan(bytes * 0.7);
});

test('ranges that are closed unfinished on a reader thread release their database views, and a later range succeeds', async () => {
  write(new SeededRandom(6), KEYS);
  await rig.flushed();
  await readyThread();
  const open = lmdbOf(rig.backend).openViews();
  const reads = Array.from({ length: 10 }, () => must(begin(), 'read'));
  expect(await reads[0]?.next()).toBe(false);
  for (const read of reads) read.close();
  const last = must(begin(), 'read');
  expect(await finish(last)).toEqual(expected());
  while (lmdbOf(rig.backend).openViews() > open) await new Promise((resolve) => setTimeout(resolve, 5));
});

test('on EMFILE, reader threads decline each read with a warning, and accept reads again once descriptors are available', async () => {
  write(new SeededRandom(9), KEYS);
  await rig.flushed();
  let isFull = false;
  const sharePages = (): SharedPages | undefined => {
    if (isFull) throw Object.assign(new Error('too many open files'), { code: 'EMFILE' });
    return lmdbOf(rig.backend).sharePages();
  };
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
  await threads.stop();
  threads = new ReaderThreads({ sharePages }, plan, logger);
  await readyThread();
  isFull = true;
  const limits = { rowsMax: 10, withPrev: false };
  expect(threads.readHistory({ fromRev: 1, lastRev: 2, compactRev: 0, limits, withPrev: false })).toBeUndefined();
  expect(threads.hold()).toBeUndefined();
  expect(begin()).toBeUndefined();
  expect(warnings).toHaveLength(3);
  isFull = false;
  expect(await finish(must(begin(), 'read'))).toEqual(expected());
});

test('a thread beyond a lowered limit completes its read and then ends, and a raised limit starts another', async () => {
  write(new SeededRandom(11), 3 * KEYS);
  await rig.flushed();
  await readyThread();
  const terminate = vi.spyOn(Worker.prototype, 'terminate');
  onTestFinished(() => terminate.mockRestore());
  const read = must(begin(), 'read');
  plan.readerThreads = 0;
  expect([begin(), threads.hold()]).toEqual([undefined, undefined]);
  // The unread response keeps the thread busy during one check for idle threads.
  await sleep(5500);
  expect(terminate).not.toHaveBeenCalled();
  expect(await finish(read)).toEqual(expected());
  await expect.poll(() => terminate).toHaveResolved();
  plan.readerThreads = 1;
  await readyThread();
  expect(await finish(must(begin(), 'read'))).toEqual(expected());
});

test('stopping the reader threads ends reads in progress and starts no new ones', async () => {
  write(new SeededRandom(7), KEYS);
  await rig.flushed();
  await readyThread();
  const read = must(begin(), 'read');
  const outcome = finish(read).then(
    () => 'read',
    () => 'ended',
  );
  await threads.stop();
  expect(['read', 'ended']).toContain(await outcome);
  expect(begin()).toBeUndefined();
  expect(lmdbOf(rig.backend).openViews()).toBe(1);
});
