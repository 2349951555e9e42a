/** Committed entries are read back from the files of a log that is being written to. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import type { EntryInit } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { EntryReader } from '#server/raft/durable-log.ts';
import { createWal } from '#adapters/storage/wal/open.ts';
import { SegmentReader } from '#adapters/storage/wal/segment-reader.ts';
import { HELD_FILES_MAX } from '#adapters/storage/wal/segment-list.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { sampleSize } from '../../../../support/test-length.ts';

const SEGMENT_BYTES = 4096;

class Log {
  readonly fs = new MemoryFileSystem();
  readonly wal;
  /** The current entries, by index from 1. */
  entries: Required<EntryInit>[] = [];
  term = 1;
  commit = 0;

  constructor(filesMax = 0) {
    const clock = new ManualClock();
    this.fs.makeDir('/wal', 0o700);
    const options = { fs: this.fs, dir: '/wal', clock, logger: silentLogger, segmentBytes: SEGMENT_BYTES, filesMax };
    this.wal = createWal({ ...options, fillAhead: false }, { nodeID: 1n, clusterID: 2n });
  }

  /** Overwrites the entries from `index` on, and commits up to `commit`. */
  append(index: number, count: number, commit: number, dataBytes = 50): Promise<void> {
    const data = (at: number): Uint8Array => new Uint8Array(dataBytes).fill(at + this.term);
    const fresh = Array.from({ length: count }, (_, i) => ({
      type: 0,
      term: this.term,
      index: index + i,
      data: data(i),
    }));
    this.entries = [...this.entries.slice(0, index - 1), ...fresh];
    this.commit = Math.max(this.commit, commit);
    return new Promise((resolve, reject) => {
      const state = { term: this.term, vote: 0n, commit: this.commit };
      this.wal.append(state, fresh, 'sync', (error) => (error === undefined ? resolve() : reject(error)));
    });
  }
}

function readAll(reader: EntryReader, through: number, bytesMax = 500): Required<EntryInit>[] {
  const read: Required<EntryInit>[] = [];
  for (let calls = 0; (read.at(-1)?.index ?? 0) < through; calls++) {
    expect(calls).toBeLessThan(10_000);
    read.push(...reader.next(through, bytesMax));
  }
  return read;
}

describe('entries read back from the WAL', () => {
  test('are not read far ahead, although the commit index always trails the last entry', async () => {
    const log = new Log();
    for (let index = 1; index <= 200; index++) await log.append(index, 1, index - 2);
    const retain = vi.spyOn(SegmentReader.prototype, 'retain');
    onTestFinished(() => retain.mockRestore());
    expect(readAll(log.wal.read(0), 10, 50)).toHaveLength(10);
    expect(retain).toHaveBeenCalledTimes(12);
  });

  test('are the final versions, from any start index, while the log grows and is overwritten', async () => {
    for (let seed = 1; seed <= sampleSize(40); seed++) {
      const random = new SeededRandom(seed);
      const log = new Log();
      await log.append(1, 1, 1);
      const from = random.below(20);
      let reader: EntryReader | undefined;
      const read: Required<EntryInit>[] = [];
      for (let round = 0; round < 60; round++) {
        // Another leader may replace what is not committed.
        const isNewTerm = random.below(4) === 0;
        if (isNewTerm) log.term++;
        const last = log.entries.length;
        const index = isNewTerm ? log.commit + 1 + random.below(last - log.commit + 1) : last + 1;
        const count = 1 + random.below(9);
        await log.append(index, count, log.commit + random.below(Math.max(1, index - log.commit)), random.below(300));
        const next = (read.at(-1)?.index ?? from) + 1;
        if (next > log.commit || random.below(3) > 0) continue;
        reader ??= log.wal.read(from);
        read.push(...readAll(reader, log.commit));
      }
      expect(read, `seed ${seed}`).toEqual(log.entries.slice(from, read.at(-1)?.index ?? from));
      expect(read.length, `seed ${seed}`).toBeGreaterThan(10);
    }
  });

  test('come in size-limited batches, and stop at the requested index', async () => {
    const log = new Log();
    await log.append(1, 100, 100, 100);
    const reader = log.wal.read(10);
    expect(reader.next(12, 1000).map(({ index }) => index)).toEqual([11, 12]);
    expect(reader.next(100, 350).map(({ index }) => index)).toEqual([13, 14, 15]);
  });
});

describe('WAL segments that hold() protects', () => {
  async function filledLog(held: number | undefined): Promise<Log> {
    const log = new Log(2);
    log.wal.hold(held);
    for (let index = 1; index <= 60; index++) await log.append(index, 1, index, SEGMENT_BYTES);
    await new Promise((resolve) => log.wal.markSnapshot({ index: 60, term: 1 }, resolve));
    await release(log);
    return log;
  }

  /** Releases until no more files are removed. */
  async function release({ wal, fs }: Log): Promise<void> {
    wal.release(60);
    for (let before = -1; before !== fs.steps;) {
      before = fs.steps;
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  test('are kept by release() until the hold ends, up to a maximum number of files', async () => {
    const log = await filledLog(40);
    expect(readAll(log.wal.read(40), 60)).toHaveLength(20);
    expect(() => log.wal.read(20)).toThrow('the entries after 20 are not in /wal any more');
    log.wal.hold(undefined);
    await release(log);
    expect(() => log.wal.read(40)).toThrow('not in /wal any more');
    const long = await filledLog(2);
    expect(long.fs.list('/wal').filter((name) => name.endsWith('.wal'))).toHaveLength(HELD_FILES_MAX);
  });
});
