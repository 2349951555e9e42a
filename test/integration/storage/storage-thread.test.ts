/** A database with the real storage thread must store the same blocks and rows as one without. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { must } from '#core/base/assert.ts';
import { EMPTY, fromBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { type Backend, TABLES } from '#core/mvcc/backend.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import { OffloadedStorage } from '#adapters/storage/database/offloaded-storage.ts';
import type { StorageResult, StorageTask } from '#adapters/storage/database/storage-tasks.ts';
import { StorageThread } from '#adapters/workers/storage-thread.ts';
import { defragment } from '../../conformance/backend/support.ts';
import { StoreRig } from '../../model/mvcc-rig.ts';
import { lmdbOf, openSmallDatabase } from '../../support/databases.ts';
import { until } from '../../support/until.ts';

class ColdThread extends StorageThread {
  readonly completed = new Set<string>();
  alter = (task: StorageTask): StorageTask => task;

  override get isCold(): boolean {
    return true;
  }

  override async run(task: StorageTask): Promise<StorageResult> {
    const result = await super.run(this.alter(task));
    this.completed.add(task.kind);
    return result;
  }
}

async function setUp() {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-storage-'));
  const open = (name: string) => new StoreRig(openSmallDatabase(join(dir, name), 150_000));
  const [threaded, inline] = [open('threaded.mdb'), open('inline.mdb')];
  const thread = new ColdThread(lmdbOf(threaded.backend), silentLogger);
  const errors: unknown[] = [];
  const logger = new LimitedLogger({ ...silentLogger, warn: (_, fields) => void errors.push(fields?.['error']) });
  const storage = new OffloadedStorage(thread, logger);
  threaded.backend.rewriter = storage;
  onTestFinished(async () => {
    await storage.stop();
    threaded.close();
    inline.close();
    rmSync(dir, { recursive: true });
  });
  await until('the thread is ready', () => Promise.resolve(thread.isReady()));
  const commit = async (seed: number, count: number, valueBytesMax = 3000): Promise<void> => {
    for (const rig of [threaded, inline]) write(rig, new SeededRandom(seed), count, valueBytesMax);
    await Promise.all([threaded.flushed(), inline.flushed()]);
  };
  return { threaded, inline, thread, storage, errors, commit };
}

function write({ store }: StoreRig, random: SeededRandom, count: number, valueBytesMax: number): void {
  for (let i = 0; i < count; i++) {
    const [txn, key] = [store.begin(), fromBinaryString(`/${random.below(2000)}`)];
    if (random.below(5) === 0) txn.deleteRange(key, EMPTY);
    else txn.put(key, new Uint8Array(random.below(valueBytesMax)).fill(i), BigInt(random.below(3)));
    txn.end();
  }
}

function checksums(backend: Backend): number[] {
  const view = backend.view();
  const sums = TABLES.map((table) => {
    let sum = 0;
    const rows = view.cursor(table);
    for (let more = rows.seek(EMPTY); more; more = rows.next()) sum = crc32(Buffer.concat([rows.key, rows.value]), sum);
    return sum;
  });
  view.close();
  return sums;
}

it('the storage thread writes the same blocks as the main thread for journaled, direct and very large commits', async () => {
  const { threaded, inline, thread, storage, errors, commit } = await setUp();
  for (let seed = 1; seed <= 30; seed++) await commit(seed, seed % 7 === 0 ? 1000 : 150);
  await commit(31, 50, 1e6);
  await storage.prefetch([fromBinaryString('/1'), fromBinaryString('absent')]);
  expect(checksums(threaded.backend.file)).toEqual(checksums(inline.backend.file));
  expect(checksums(threaded.backend)).toEqual(checksums(inline.backend));
  expect([[...thread.completed], errors]).toEqual([['rewrite', 'prefetch'], []]);
});

it('the storage thread compacts the same versions as the main thread while writes continue and the file is replaced', async () => {
  const { threaded, inline, thread, storage, errors, commit } = await setUp();
  for (let round = 1; round <= 2; round++) {
    await commit(round, 2500);
    for (const { store } of [threaded, inline]) store.compact(store.currentRev - 100);
    inline.scrub(new SeededRandom(round), () => {});
    const job = threaded.store.compactionJob(
      false,
      (scan, onResult) => storage.scanCompaction(scan)?.then(onResult) !== undefined,
    );
    for (let step = 1; !must(job, 'job').step(100); step++) {
      if (step === 2) {
        await defragment(threaded.backend);
        threaded.buffer.refreshBase();
      }
      while (job?.isBlocked === true) await setImmediate();
      if (step % 3 === 1) await commit(100 * round + step, 20);
    }
    job?.close();
  }
  await commit(3, 1);
  expect(checksums(threaded.backend)).toEqual(checksums(inline.backend));
  expect(threaded.store.totals.compactedRows).toBe(inline.store.totals.compactedRows);
  expect([thread.completed.has('scan'), errors]).toEqual([true, []]);
});

it('a commit falls back to the main thread if the storage thread sees a different commit, or exits', async () => {
  const { threaded, inline, thread, errors, commit } = await setUp();
  await commit(1, 200);
  thread.alter = (task) => (task.kind === 'rewrite' ? { ...task, sums: EMPTY } : task);
  await commit(2, 1000);
  thread.alter = (task) => {
    void thread.stop();
    return task;
  };
  await commit(3, 200);
  expect(errors).toEqual(['the file holds another commit', 'the storage thread has ended']);
  expect(checksums(threaded.backend)).toEqual(checksums(inline.backend));
});
