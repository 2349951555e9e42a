/**
 * Snapshots that a thread streams on demand. They must equal a snapshot file byte for byte, even if the source switches
 * from thread to file.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { fromBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { ReaderThreads } from '#adapters/workers/reader-threads.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { JobRunner } from '#server/job-runner.ts';
import { SnapshotSpace } from '#server/state/snapshot-space.ts';
import { streamSnapshot } from '#server/state/worker-snapshot.ts';
import { WorkerJob, type WorkerJobDeps } from '#server/state/worker-job.ts';
import { DatabaseSnapshots } from '#adapters/storage/bbolt/database-snapshots.ts';
import { SnapshotFileJob } from '#adapters/storage/bbolt/snapshot-file-job.ts';
import type { Database } from '#adapters/storage/database/database.ts';
import { lmdbOf, openSmallDatabase } from '../../support/databases.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { defragment } from '../../conformance/backend/support.ts';
import { StoreRig } from '../../model/mvcc-rig.ts';

const VALUE_BYTES = [0, 100, 1000, 4040, 9000];
const META = new Map([['consistent_index', new Uint8Array(8)]]);
const files = new NodeFileSystem();

/** Runs 100 times as fast as real time. A test can also advance it. */
class QuickClock extends NodeClock {
  passedMs = 0;

  override monotonicMs(): number {
    return super.monotonicMs() + this.passedMs;
  }

  override after(delayMs: number, run: () => void): () => void {
    return super.after(delayMs >= 1000 ? delayMs / 100 : delayMs, run);
  }
}

let dir = '';
let rig: StoreRig<Database>;
let threads: ReaderThreads;
let clock: QuickClock;
let jobs: JobRunner;
let snapshots: DatabaseSnapshots;
let volumes: { availableBytes: number; marginBytes: number; spillBytesMax: number; unusableBytes: number };
let errors: string[];
let random: SeededRandom;

beforeEach(async () => {
  dir = tempDir('quorate-stream-');
  rig = new StoreRig(openSmallDatabase(join(dir, 'data.mdb'), 300_000));
  threads = new ReaderThreads(lmdbOf(rig.backend), { readerThreads: 1, blockPoolBytes: 0 }, silentLogger);
  clock = new QuickClock();
  jobs = new JobRunner(clock);
  errors = [];
  random = new SeededRandom(3);
  const logger = { ...silentLogger, error: (message: string) => errors.push(message) };
  const parts = { jobs, logger, readers: threads, store: rig.store } as unknown as WorkerJobDeps;
  volumes = { availableBytes: 1e12, marginBytes: 32e6, spillBytesMax: 1e12, unusableBytes: 0 };
  snapshots = new DatabaseSnapshots({
    space: new SnapshotSpace({ clock, logger, volumes, fileBytes: () => rig.backend.sizeBytes() }),
    files,
    dir,
    jobs,
    clock,
    buffer: rig.buffer,
    meta: () => META,
    version: () => '3.6.0',
    pinnedBytesMax: 1000,
    threads: {
      write: (local, path, meta) => new WorkerJob(parts, { kind: 'snapshot', path, meta }, local),
      stream: (order) => streamSnapshot(parts, order),
      databaseBytes: () => rig.backend.sizeBytes(),
    },
  });
  write(5000);
  await rig.flushed();
});

afterEach(async () => {
  // After every test, no database view may remain open and no file may be left behind.
  await expect
    .poll(() => [lmdbOf(rig.backend).openViews(), [...rig.buffer.pins()].length, copies()])
    .toEqual([1, 0, []]);
  await threads.stop();
  await rig.flushed();
  rig.close();
});

function write(count: number, valueBytes?: number): void {
  const txn = rig.store.begin();
  for (let i = 0; i < count; i++) {
    const length = valueBytes ?? VALUE_BYTES[random.below(VALUE_BYTES.length)];
    txn.put(fromBinaryString(`/${random.below(4000)}`), new Uint8Array(length as number).fill(random.below(256)), 0n);
  }
  txn.end();
}

function copies(): string[] {
  return readdirSync(dir).filter((name) => name.endsWith('.snapshot.tmp'));
}

async function wantedNow(): Promise<Buffer> {
  const path = join(dir, 'wanted.db');
  await jobs.run(new SnapshotFileJob(files, path, rig.buffer.pin(), META));
  return readFileSync(path);
}

/**
 * Takes a snapshot and compares it. `meanwhile` runs after the third segment. Returns whether a temporary file was
 * used.
 */
async function take(meanwhile: () => Promise<unknown>, pieceBytes = 32 * 1024): Promise<boolean> {
  const wanted = await wantedNow();
  const opening = snapshots.open(pieceBytes);
  write(10);
  const snapshot = await opening;
  const pieces: Uint8Array[] = [];
  let hadFile = false;
  for await (const piece of snapshot.pieces()) {
    if (pieces.push(piece) === 3) await meanwhile();
    hadFile ||= copies().length > 0;
  }
  await expect.poll(() => lmdbOf(rig.backend).openViews()).toBe(1);
  snapshot.close();
  expect(snapshot.sizeBytes).toBe(wanted.length);
  expect(Buffer.concat(pieces).equals(wanted)).toBe(true);
  expect(new Set(pieces.slice(0, -1).map(({ buffer }) => buffer.byteLength))).toEqual(new Set([pieceBytes]));
  return hadFile;
}

test.for(['a reader', 'the main'])(
  '%s thread streams without a temporary file during writes, compaction and defragmentation',
  async (thread) => {
    if (thread === 'the main') await threads.stop();
    for (const pieceBytes of [32 * 1024, 256 * 1024]) {
      write(300);
      write(2, 1_400_000);
      rig.beginFlush();
      const hadFile = await take(async () => {
        write(300);
        rig.store.compact(rig.store.currentRev);
        await rig.flushed();
        await defragment(rig.backend);
        rig.buffer.refreshBase();
      }, pieceBytes);
      expect(hadFile).toBe(false);
    }
    expect(errors).toEqual([]);
  },
);

const COSTS = {
  'the database grows': async () => {
    write(40, 1024 ** 2);
    await rig.flushed();
  },
  'minutes pass': () => {
    clock.passedMs += 6 * 60_000;
  },
};

test.for(Object.entries(COSTS))(
  'if a client stalls while %s, the snapshot releases its database view and completes from a temporary file',
  async ([, cost]) => {
    const hadFile = await take(async () => {
      await cost();
      await expect.poll(() => lmdbOf(rig.backend).openViews()).toBe(1);
    });
    expect([hadFile, errors]).toEqual([true, []]);
  },
);

test('if the streaming thread exits, the main thread streams the rest', async () => {
  expect(await take(() => threads.stop())).toBe(false);
  expect(errors[0]).toMatch('a thread did not make a snapshot to its end');
});

/** Makes the pin overdue, and waits until the snapshot has asked `count` times whether its file fits. */
async function askedToSpill(count: number, spillBytesMax: number): Promise<void> {
  let asked = 0;
  const get = (): number => {
    asked++;
    return spillBytesMax;
  };
  Object.defineProperty(volumes, 'spillBytesMax', { get });
  COSTS['minutes pass']();
  await expect.poll(() => asked).toBeGreaterThanOrEqual(count);
}

test('a snapshot whose file does not fit keeps streaming', async () => {
  expect(await take(() => askedToSpill(2, 1e6))).toBe(false);
});

test('a snapshot whose file cannot be written keeps streaming', async () => {
  await threads.stop();
  const obstacle = join(dir, '1.snapshot.tmp');
  mkdirSync(obstacle);
  await take(async () => {
    await askedToSpill(1, 1e12);
    await expect.poll(() => [...rig.buffer.pins()].length).toBe(1);
    rmSync(obstacle, { recursive: true });
  });
  expect(copies()).toEqual([]);
});

test.for(['pin', 'file'])('a stalled snapshot ends once writes need the space of its %s', async (held) => {
  const taken = take(async () => {
    if (held === 'pin') volumes.unusableBytes = 10e6;
    else {
      COSTS['minutes pass']();
      await expect.poll(() => [...rig.buffer.pins()].length).toBe(0);
    }
    volumes.availableBytes = 5e6;
    await expect.poll(() => [[...rig.buffer.pins()].length, copies()]).toEqual([0, []]);
  });
  await expect(taken).rejects.toThrow('ended before it filled the data volume');
});

test('reading a snapshot that was closed early fails instead of ending normally', async () => {
  const snapshot = await snapshots.open();
  const pieces = snapshot.pieces()[Symbol.asyncIterator]();
  await pieces.next();
  snapshot.close();
  const rest = async (): Promise<void> => {
    while ((await pieces.next()).done !== true);
  };
  await expect(rest()).rejects.toThrow('the snapshot is closed');
});

test.for([0, 5, 400])(
  'a member that stops %i ms into a snapshot releases all its resources, even if the snapshot is never closed',
  async (ms) => {
    write(3000);
    const opening = snapshots.open().catch(() => undefined);
    await new Promise((resolve) => setTimeout(resolve, ms));
    jobs.stop();
    await threads.stop();
    expect([lmdbOf(rig.backend).openViews(), [...rig.buffer.pins()].length]).toEqual([1, 0]);
    (await opening)?.close();
    expect(errors).toEqual([]);
  },
);

test('a snapshot that pins unflushed rows makes further ones wait until it is closed', async () => {
  write(100);
  const snapshot = await snapshots.open();
  expect(snapshots.isFull).toBe(true);
  snapshot.close();
  expect(snapshots.isFull).toBe(false);
});
