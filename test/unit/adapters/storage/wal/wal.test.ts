// oxlint-disable max-lines -- All cases share one simulated disk and event loop.
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { encodeEntry, type EntryInit } from '#core/gen/raftpb.ts';
import type { File, FileCreated } from '#core/ports/file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { WriteProgress } from '#server/disk/write-progress.ts';
import { parseSegmentName, segmentName } from '#adapters/storage/wal/format.ts';
import { createWal, openWal, walExists } from '#adapters/storage/wal/open.ts';
import type { Wal } from '#adapters/storage/wal/wal.ts';
import type { WalOptions } from '#adapters/storage/wal/wal-options.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { ManualLoop } from '../../../../support/manual-loop.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { WalBytes } from './wal-bytes.ts';
import { toHex } from '../../../../support/hex.ts';

const DIR = '/data/member/wal';
const IDS = { nodeID: 7n, clusterID: 9n };

let loop: ManualLoop;
let fs: MemoryFileSystem;
let calls: string[];
/** For the tests that wait. The other tests use a clock that stands still. */
let clock: ManualClock;

beforeEach(() => {
  loop = new ManualLoop();
  fs = new MemoryFileSystem({ defer: loop.defer });
  fs.makeDir('/data/member', 0o700);
  calls = [];
  clock = new ManualClock();
});

function options(more: Partial<WalOptions> = {}): WalOptions {
  return {
    fs,
    dir: DIR,
    clock: loop,
    logger: silentLogger,
    schedule: loop.defer,
    fillAhead: false,
    segmentBytes: 64_000,
    ...more,
  };
}

function entry(index: number, dataBytes = 20): EntryInit {
  return { term: 1, index, data: new Uint8Array(dataBytes).fill(index) };
}

/** A callback that records its name, and the error if there is one. */
function note(name: string): (error?: Error) => void {
  return (error) => calls.push(error === undefined ? name : `${name}: ${error.message}`);
}

function append(wal: Wal, index: number, dataBytes?: number): void {
  wal.append(undefined, [entry(index, dataBytes)], 'sync', note(`entry ${index}`));
}

/** Appends entry 1 with a term and a vote, which a later lazy append must repeat. */
function appendWithVote(wal: Wal, dataBytes?: number): void {
  wal.append({ term: 1, vote: 7n, commit: 0 }, [entry(1, dataBytes)], 'sync', note('entry 1'));
}

/** Runs the callbacks queued so far, but not those that they queue. */
function runIteration(): void {
  for (let left = loop.size; left > 0; left--) loop.run();
}

describe('group commit', () => {
  test('all appends made during a sync share the next sync', () => {
    const wal = createWal(options(), IDS);
    const before = fs.syncs;
    append(wal, 1);
    runIteration();
    expect(calls).toEqual([]);
    for (let index = 2; index <= 1001; index++) append(wal, index);
    runIteration();
    expect(calls).toEqual(['entry 1']);
    expect(fs.syncs).toBe(before + 1);
    loop.runAll();
    expect(calls.length).toBe(1001);
    expect(calls.at(-1)).toBe('entry 1001');
    expect(fs.syncs).toBe(before + 2);
  });

  test('callbacks are never called synchronously', () => {
    const wal = createWal(options(), IDS);
    for (let index = 1; index <= 20; index++) {
      append(wal, index);
      expect(calls.length).toBe(index - 1);
      loop.runAll();
      expect(calls.length).toBe(index);
    }
    fs.crash();
    expect(openWal(options(), 0).log.entries.length).toBe(20);
  });

  test('an append made from a callback is written too', () => {
    const wal = createWal(options(), IDS);
    const next = (index: number): void => {
      wal.append(undefined, [entry(index)], 'sync', () => {
        calls.push(`entry ${index}`);
        if (index < 50) next(index + 1);
      });
    };
    next(1);
    loop.runAll();
    expect(calls.length).toBe(50);
  });

  test('callbacks run in call order, across all kinds of operations', () => {
    const wal = createWal(options(), IDS);
    appendWithVote(wal);
    runIteration();
    wal.append({ term: 1, vote: 7n, commit: 1 }, [], 'lazy', note('commit 1'));
    wal.markSnapshot({ index: 1, term: 1 }, note('mark 1'));
    append(wal, 2);
    wal.append({ term: 1, vote: 7n, commit: 2 }, [], 'lazy', note('commit 2'));
    wal.close(note('close'));
    loop.runAll();
    expect(calls).toEqual(['entry 1', 'commit 1', 'mark 1', 'entry 2', 'commit 2', 'close']);
  });

  test('arguments are copied during the call', () => {
    const wal = createWal(options(), IDS);
    const data = new Uint8Array(20).fill(5);
    const state = { term: 1, vote: 7n, commit: 0 };
    wal.append(state, [{ term: 1, index: 1, data }], 'sync', note('entry 1'));
    data.fill(6);
    state.term = 9;
    wal.close(note('close'));
    loop.runAll();
    const { log } = openWal(options(), undefined);
    expect(log.entries[0]?.data).toEqual(new Uint8Array(20).fill(5));
    expect(log.hardState.term).toBe(1);
  });
});

describe('an update of only the commit index', () => {
  test('is acknowledged without a sync, and is written with the next append', () => {
    const wal = createWal(options(), IDS);
    appendWithVote(wal);
    loop.runAll();
    const { syncs, steps } = fs;
    wal.append({ term: 1, vote: 7n, commit: 1 }, [], 'lazy', note('commit 1'));
    loop.runAll();
    expect(calls).toEqual(['entry 1', 'commit 1']);
    expect([fs.syncs, fs.steps]).toEqual([syncs, steps]);
    append(wal, 2);
    loop.runAll();
    fs.crash();
    expect(openWal(options(), undefined).log.hardState).toEqual({ term: 1, vote: 7n, commit: 1 });
  });

  test('is written by close', () => {
    const wal = createWal(options(), IDS);
    appendWithVote(wal);
    wal.append({ term: 1, vote: 7n, commit: 1 }, [], 'lazy', note('commit 1'));
    wal.close(note('close'));
    loop.runAll();
    fs.crash();
    expect(openWal(options(), undefined).log.hardState.commit).toBe(1);
  });

  test('is written before a snapshot record that depends on it', () => {
    const wal = createWal(options(), IDS);
    appendWithVote(wal);
    wal.append({ term: 1, vote: 7n, commit: 1 }, [], 'lazy', note('commit 1'));
    wal.markSnapshot({ index: 1, term: 1 }, note('mark 1'));
    loop.runAll();
    fs.crash();
    expect(openWal(options(), undefined).log).toMatchObject({ start: { index: 1 }, hardState: { commit: 1 } });
  });

  test('differs from a new term or vote, which is synced before it is acknowledged', () => {
    const wal = createWal(options(), IDS);
    wal.append({ term: 3, vote: 7n, commit: 0 }, [], 'sync', note('vote'));
    loop.runAll();
    expect(calls).toEqual(['vote']);
    fs.crash();
    expect(openWal(options(), undefined).log.hardState).toEqual({ term: 3, vote: 7n, commit: 0 });
  });
});

describe('WAL segments', () => {
  const names = (): string[] =>
    fs
      .list(DIR)
      .filter((name) => name.endsWith('.wal'))
      .sort((a, b) => (a < b ? -1 : 1));

  test('a new segment starts with the metadata and the hard state', () => {
    const wal = createWal(options({ segmentBytes: 1000 }), IDS);
    wal.append({ term: 2, vote: 7n, commit: 0 }, [entry(1, 1200)], 'sync', note('entry 1'));
    append(wal, 2);
    append(wal, 3);
    wal.append({ term: 2, vote: 7n, commit: 2 }, [entry(4, 1200)], 'sync', note('entry 4'));
    append(wal, 5);
    wal.close(note('close'));
    loop.runAll();
    expect(calls).toEqual(['entry 1', 'entry 2', 'entry 3', 'entry 4', 'entry 5', 'close']);
    expect(names()).toEqual([segmentName(0, 0).name, segmentName(1, 2).name, segmentName(2, 5).name]);

    const first = new WalBytes().head().mark(0, 0).group().entry(entry(1, 1200)).record(3, hardState(2, 0));
    const second = new WalBytes(first.crc).head().record(3, hardState(2, 0)).entry(entry(2)).entry(entry(3));
    second.entry(entry(4, 1200)).record(3, hardState(2, 2));
    const third = new WalBytes(second.crc).head().record(3, hardState(2, 2)).entry(entry(5));
    for (const [at, expected] of [first, second, third].entries()) {
      const bytes = fs.bytesOf(`${DIR}/${names()[at]}`);
      expect(toHex(bytes.subarray(0, expected.bytes.length))).toBe(toHex(expected.bytes));
      expect(bytes.length).toBe(Math.max(expected.bytes.length, 1000));
      expect(bytes.subarray(expected.bytes.length).every((byte) => byte === 0)).toBe(true);
    }
    expect(openWal(options(), 0).log.entries.length).toBe(5);
  });

  test('one write group may fill several segments', () => {
    const wal = createWal(options({ segmentBytes: 500 }), IDS);
    for (let index = 1; index <= 10; index++) append(wal, index, 500);
    loop.runAll();
    expect(calls.length).toBe(10);
    expect(names().length).toBe(10);
    fs.crash();
    expect(openWal(options(), 0).log.entries.length).toBe(10);
  });

  test('the next segment is preallocated at half capacity, and is removed on close', () => {
    const wal = createWal(options({ segmentBytes: 1000, fillAhead: true }), IDS);
    append(wal, 1);
    loop.runAll();
    expect(fs.list(DIR)).toEqual([segmentName(0, 0).name]);
    append(wal, 2, 500);
    loop.runAll();
    expect(fs.list(DIR)).toEqual([segmentName(0, 0).name, '1.tmp']);
    expect(fs.sizeOf(`${DIR}/1.tmp`)).toBe(1000);
    wal.close(note('close'));
    loop.runAll();
    expect(fs.list(DIR)).toEqual([segmentName(0, 0).name]);
  });

  test('temporary files left by a crash are removed', () => {
    createWal(options(), IDS).close(note('close'));
    loop.runAll();
    fs.open(`${DIR}/0.tmp`, 'create');
    fs.open(`${DIR}/1.tmp`, 'create');
    openWal(options(), undefined);
    expect(fs.list(DIR)).toEqual([segmentName(0, 0).name]);
  });

  test('creating a WAL over an existing one fails, but an unfinished one is ignored', () => {
    fs.makeDir(DIR, 0o700);
    fs.open(`${DIR}/0.tmp`, 'create');
    expect(walExists(options())).toBe(false);
    createWal(options(), IDS);
    expect(walExists(options())).toBe(true);
    expect(() => createWal(options(), IDS)).toThrow('there is a WAL in /data/member/wal already');
  });

  test('after a power loss at any step of its creation, the WAL either opens or does not exist', () => {
    for (let step = 1; ; step++) {
      fs = new MemoryFileSystem({ seed: step, defer: loop.defer });
      fs.makeDir('/data/member', 0o700);
      fs.faults.powerLossAtStep = fs.steps + step;
      let created = true;
      try {
        createWal(options(), IDS);
      } catch {
        created = false;
      }
      fs.crash();
      const exists = walExists(options());
      expect(exists || !created).toBe(true);
      // Throws when something is missing.
      if (exists) openWal(options(), undefined);
      if (created) return;
    }
  });

  describe('releasing WAL segments', () => {
    /** One entry per file: file n begins with entry n + 1. */
    function tenSegments(filesMax: number, more: Partial<WalOptions> = {}): Wal {
      const wal = createWal(options({ segmentBytes: 500, filesMax, ...more }), IDS);
      appendWithVote(wal, 500);
      for (let index = 2; index <= 10; index++) append(wal, index, 500);
      wal.append({ term: 1, vote: 7n, commit: 10 }, [], 'lazy', note('commit'));
      loop.runAll();
      return wal;
    }

    function mark(wal: Wal, index: number): void {
      wal.markSnapshot({ index, term: 1 }, note(`mark ${index}`));
      loop.runAll();
    }

    function release(wal: Wal, index: number): void {
      wal.release(index);
      loop.runAll();
    }

    test('deletes those that neither the given index nor the newest snapshot record needs', () => {
      const wal = tenSegments(1);
      release(wal, 9);
      expect(names().length).toBe(10);
      mark(wal, 6);
      release(wal, 9);
      expect(names()[0]).toBe(segmentName(5, 6).name);
      expect(openWal(options(), undefined).log.start.index).toBe(6);
      mark(wal, 9);
      release(wal, 7);
      expect(names()[0]).toBe(segmentName(6, 7).name);
    });

    test('keeps the newest filesMax segments', () => {
      const wal = tenSegments(4);
      mark(wal, 9);
      release(wal, 9);
      expect(names().length).toBe(4);
      expect(openWal(options(), undefined).log.start.index).toBe(9);
    });

    test("keeps the backup's backlog within its bound, and deletes it without another release", () => {
      const wal = tenSegments(2);
      const overflows: number[] = [];
      const hold = (index: number, bytesMax: number): number | undefined => {
        wal.holdBacklog({ index, bytesMax, onOverflow: (lastIndex) => overflows.push(lastIndex) });
        loop.runAll();
        return parseSegmentName(names()[0] ?? '')?.index;
      };
      hold(0, Infinity);
      mark(wal, 10);
      release(wal, 10);
      expect(names()).toHaveLength(11);
      expect([hold(3, Infinity), overflows]).toEqual([3, []]);
      const { backlogBytes } = wal.usage();
      expect([hold(3, backlogBytes), overflows]).toEqual([3, []]);
      expect([hold(3, backlogBytes - 1), overflows]).toEqual([4, [3]]);
      wal.trim(10, 1, () => {});
      loop.runAll();
      expect(hold(3, Infinity)).toBe(5);
      expect([hold(11, Infinity), wal.usage().backlogBytes, overflows]).toEqual([10, 0, [3]]);
    });

    /** As tenSegments(), but each ends early, at a little over a quarter of the full size. */
    function tenShortSegments(filesMax: number): Wal {
      const wal = createWal(options({ segmentBytes: 2000, filesMax }), IDS);
      wal.limitSegments(500);
      for (let index = 1; index <= 10; index++) append(wal, index, 500);
      wal.append({ term: 1, vote: 7n, commit: 10 }, [], 'sync', note('commit'));
      loop.runAll();
      return wal;
    }

    test('short segments are retained by their bytes, also after a restart', () => {
      const wal = tenShortSegments(3);
      mark(wal, 10);
      release(wal, 10);
      expect(names()).toHaveLength(8 + 1);
      fs.crash();
      Object.assign(fs, { allocatedBytes: () => 600 });
      release(openWal(options({ segmentBytes: 2000, filesMax: 2 }), undefined).wal, 10);
      expect(names()).toHaveLength(4 + 1);
    });

    test('a trim deletes just the requested bytes, and nothing that its index, the mark or a hold needs', () => {
      const wal = tenShortSegments(5);
      const trim = (bytes: number): number[] => {
        const deleted: number[] = [];
        wal.trim(8, bytes, (lastIndex) => deleted.push(lastIndex));
        loop.runAll();
        return deleted;
      };
      expect([trim(Infinity), wal.wantsMark(9)]).toEqual([[], true]);
      mark(wal, 9);
      expect([trim(1), trim(1000), wal.wantsMark(9)]).toEqual([[1], [2, 3], false]);
      wal.hold(5);
      expect([trim(Infinity), wal.usage().trimmableBytes]).toEqual([[4], 0]);
      wal.hold(undefined);
      expect(trim(Infinity)).toEqual([5, 6, 7]);
      wal.limitSegments(undefined);
      append(wal, 11, 500);
      loop.runAll();
      expect(names()).toHaveLength(3);
      fs.crash();
      expect(openWal(options({ segmentBytes: 2000 }), 8).log.entries.map(({ index }) => index)).toEqual([9, 10, 11]);
    });

    test('a trim deletes nothing if filesMax keeps all segments', () => {
      const wal = tenSegments(0);
      mark(wal, 9);
      const before = names();
      wal.trim(9, Infinity, () => {});
      loop.runAll();
      expect(names()).toEqual(before);
    });

    describe('on a slow disk', () => {
      let removals: (() => void)[];

      beforeEach(() => {
        removals = [];
        fs.removeAsync = (path, done) => {
          removals.push(() => {
            fs.remove(path);
            done(undefined);
          });
        };
      });

      test('deletes one segment at a time, oldest first', () => {
        const wal = tenSegments(1);
        mark(wal, 9);
        for (let left = 10; left > 2; left--) {
          release(wal, 9);
          expect(removals).toHaveLength(1);
          removals.pop()?.();
          expect(names()[0]).toBe(segmentName(11 - left, 12 - left).name);
        }
        release(wal, 9);
        expect(removals).toHaveLength(0);
      });

      test('keeps segments that hold() requests while the deletions run', () => {
        const wal = tenSegments(1);
        mark(wal, 9);
        release(wal, 9);
        wal.hold(3);
        while (removals.length > 0) removals.pop()?.();
        expect(() => wal.read(3)).not.toThrow();
        wal.hold(undefined);
        release(wal, 9);
        while (removals.length > 0) removals.pop()?.();
        expect(() => wal.read(3)).toThrow('not in');
      });

      test('close waits for the running deletion', () => {
        const wal = tenSegments(1);
        mark(wal, 9);
        release(wal, 9);
        wal.close(note('closed'));
        loop.runAll();
        expect(calls).not.toContain('closed');
        removals.pop()?.();
        loop.runAll();
        expect(calls).toContain('closed');
        expect(removals).toHaveLength(0);
      });
    });

    test('keeps all segments if filesMax is 0', () => {
      const wal = tenSegments(0);
      mark(wal, 10);
      release(wal, 10);
      expect(names().length).toBe(11);
    });

    test('deletes nothing until the snapshot record is durable', () => {
      const wal = tenSegments(1);
      wal.markSnapshot({ index: 9, term: 1 }, note('mark 9'));
      runIteration();
      expect(calls).not.toContain('mark 9');
      release(wal, 9);
      expect(names()[0]).toBe(segmentName(0, 0).name);
    });

    test('deletes nothing if the snapshot record could not be written', () => {
      const wal = tenSegments(1);
      fs.faults.write = { code: 'EIO', afterBytes: 0 };
      mark(wal, 9);
      expect(calls.at(-1)).toContain('EIO');
      fs.faults.write = undefined;
      release(wal, 9);
      expect(wal.usage()).toMatchObject({ deletedBytes: 0, trimmableBytes: 0 });
      fs.crash();
      expect(openWal(options(), 0).log.entries).toHaveLength(10);
    });

    test('leaves no gap behind a segment that cannot be deleted, and tries it again later', () => {
      const wal = tenSegments(1);
      mark(wal, 9);
      const before = names();
      const error = Object.assign(new Error('EIO: unlink'), { code: 'EIO' });
      vi.spyOn(fs, 'removeAsync').mockImplementationOnce((_path, done) => loop.defer(() => done(error)));
      release(wal, 9);
      expect(names()).toEqual(before);
      release(wal, 9);
      expect(names()).toEqual(before.slice(8));
    });

    test('continues past a segment that an operator has deleted', () => {
      const wal = tenSegments(1);
      mark(wal, 9);
      const error = Object.assign(new Error('ENOENT: unlink'), { code: 'ENOENT' });
      fs.remove(`${DIR}/${names()[0]}`);
      vi.spyOn(fs, 'removeAsync').mockImplementationOnce((_path, done) => loop.defer(() => done(error)));
      release(wal, 9);
      expect(names()[0]).toBe(segmentName(8, 9).name);
    });

    test('a trim frees the bytes that were reported as trimmable', () => {
      const wal = tenShortSegments(5);
      mark(wal, 9);
      const { trimmableBytes } = wal.usage();
      expect(trimmableBytes).toBeGreaterThan(8 * 500);
      mark(wal, 10);
      wal.trim(10, trimmableBytes, () => {});
      loop.runAll();
      expect(wal.usage().deletedBytes).toBe(trimmableBytes);
    });
  });
});

describe('a disk that fails', () => {
  test.each(['EIO', 'ENOSPC'])(
    'without a disk-full handler, %s in a write fails all pending and later calls, and nothing is written again',
    (code) => {
      const wal = createWal(options(), IDS);
      append(wal, 1);
      loop.runAll();
      fs.faults.write = { code, afterBytes: 10 };
      append(wal, 2);
      runIteration();
      append(wal, 3);
      loop.runAll();
      fs.faults.write = undefined;
      const { steps } = fs;
      append(wal, 4);
      wal.markSnapshot({ index: 1, term: 1 }, note('mark'));
      wal.append({ term: 1, vote: 7n, commit: 1 }, [], 'lazy', note('commit'));
      wal.close(note('close'));
      loop.runAll();
      const why = `failed to write the WAL in ${DIR}: ${code}: write`;
      expect(calls).toEqual([
        'entry 1',
        ...['entry 2', 'entry 3', 'entry 4', 'mark', 'commit', 'close'].map((name) => `${name}: ${why}`),
      ]);
      expect(fs.steps).toBe(steps);
      expect(openWal(options(), 0).log.entries.length).toBe(1);
    },
  );

  test.each(['ENOSPC', 'EDQUOT'])(
    'with a disk-full handler, appends wait on %s and are written in order once there is space',
    (code) => {
      let times = 0;
      const wal = createWal(options({ clock, onDiskFull: () => times++ }), IDS);
      append(wal, 1);
      loop.runAll();
      fs.faults.write = { code, afterBytes: 10 };
      append(wal, 2);
      runIteration();
      append(wal, 3);
      for (let i = 0; i < 3; i++) {
        loop.runAll();
        clock.advance(500);
      }
      expect([calls, times > 2]).toEqual([['entry 1'], true]);
      fs.faults.write = undefined;
      for (let i = 0; i < 3; i++) {
        loop.runAll();
        clock.advance(500);
      }
      wal.close(note('close'));
      loop.runAll();
      expect(calls).toEqual(['entry 1', 'entry 2', 'entry 3', 'close']);
      expect(openWal(options(), 0).log.entries.map(({ index }) => index)).toEqual([1, 2, 3]);
    },
  );

  test('with a disk-full handler, appends wait until there is space to create the next segment', () => {
    const wal = createWal(options({ segmentBytes: 500, clock, onDiskFull: () => {} }), IDS);
    fs.faults.create = 'ENOSPC';
    append(wal, 1, 600);
    loop.runAll();
    append(wal, 2);
    loop.runAll();
    clock.advance(500);
    loop.runAll();
    expect(calls).toEqual(['entry 1']);
    fs.faults.create = undefined;
    clock.advance(500);
    loop.runAll();
    expect(calls).toEqual(['entry 1', 'entry 2']);
  });

  test('closing on a full disk fails the waiting append and the close with ENOSPC', () => {
    const wal = createWal(options({ clock, onDiskFull: () => {} }), IDS);
    fs.faults.write = { code: 'ENOSPC', afterBytes: 0 };
    append(wal, 1);
    loop.runAll();
    wal.close(note('close'));
    clock.advance(500);
    loop.runAll();
    const why = `failed to write the WAL in ${DIR}: ENOSPC: write`;
    expect(calls).toEqual([`entry 1: ${why}`, `close: ${why}`]);
  });

  test('a failed sync is never retried', () => {
    const wal = createWal(options(), IDS);
    fs.faults.sync = 'EIO';
    append(wal, 1);
    runIteration();
    append(wal, 2);
    loop.runAll();
    fs.faults.sync = undefined;
    const { syncs } = fs;
    append(wal, 3);
    loop.runAll();
    const why = `failed to write the WAL in ${DIR}: EIO: sync`;
    expect(calls).toEqual([`entry 1: ${why}`, `entry 2: ${why}`, `entry 3: ${why}`]);
    expect(fs.syncs).toBe(syncs);
  });

  test('without a disk-full handler, ENOSPC on creating the next segment fails only the appends that need it', () => {
    const wal = createWal(options({ segmentBytes: 500 }), IDS);
    fs.faults.create = 'ENOSPC';
    append(wal, 1, 600);
    loop.runAll();
    append(wal, 2);
    append(wal, 3);
    loop.runAll();
    expect(calls.length).toBe(3);
    expect(calls[0]).toBe('entry 1');
    expect(calls[1]).toMatch(/^entry 2: failed to write the WAL in .*ENOSPC/);
    expect(calls[2]).toMatch(/^entry 3: failed/);
    fs.faults.create = undefined;
    expect(openWal(options({ segmentBytes: 500 }), 0).log.entries.length).toBe(1);
  });

  test('a failed preallocation is retried when the segment is needed', () => {
    const wal = createWal(options({ segmentBytes: 500 }), IDS);
    fs.faults.create = 'ENOSPC';
    append(wal, 1, 300);
    loop.runAll();
    fs.faults.create = undefined;
    append(wal, 2, 300);
    append(wal, 3, 300);
    loop.runAll();
    expect(calls).toEqual(['entry 1', 'entry 2', 'entry 3']);
  });
});

describe('a disk that may hang', () => {
  test('appending, rolling, releasing and closing make no blocking call', () => {
    const blocking: string[] = [];
    const watched = <T extends object>(target: T): T =>
      new Proxy(target, {
        get:
          (_, name: string) =>
          (...args: unknown[]) => {
            if (!name.endsWith('Async') && name !== 'close') blocking.push(name);
            if (name === 'linksAsync') return loop.defer(() => (args[0] as (links: number) => void)(1));
            if (name === 'createAsync') {
              const done = args[2] as FileCreated;
              args[2] = (error: Error | undefined, file?: File) => done(error, file && watched(file));
            }
            const result = (Reflect.get(target, name) as (...all: unknown[]) => object).apply(target, args);
            return name === 'open' ? watched(result) : result;
          },
      });
    const wal = createWal(options({ fs: watched(fs), segmentBytes: 1000, fillAhead: true, filesMax: 1 }), IDS);
    blocking.length = 0;
    for (let index = 1; index <= 30; index++) {
      append(wal, index, 200);
      loop.runAll();
    }
    wal.markSnapshot({ index: 30, term: 1 }, () => wal.release(30));
    loop.runAll();
    wal.close(note('close'));
    loop.runAll();
    expect(calls).toHaveLength(31);
    expect(fs.list(DIR)).not.toContain(segmentName(0, 0).name);
    expect(blocking).toEqual([]);
  });

  test('a large write group reports progress while it is written', () => {
    const progress = new WriteProgress();
    const wal = createWal(options({ progress, segmentBytes: 16 << 20 }), IDS);
    append(wal, 1, 9 << 20);
    runIteration();
    for (const completed of [0, 1, 2]) {
      expect(progress).toMatchObject({ isPending: true, completed });
      runIteration();
    }
    expect([calls, progress.isPending]).toEqual([['entry 1'], false]);
    fs.crash();
    expect(openWal(options(), 0).log.entries[0]?.data.length).toBe(9 << 20);
  });

  test('write progress reports no pending write between the retries on a full disk', () => {
    const progress = new WriteProgress();
    const wal = createWal(options({ progress, clock, onDiskFull: () => {} }), IDS);
    fs.faults.write = { code: 'ENOSPC', afterBytes: 0 };
    append(wal, 1);
    loop.runAll();
    expect([calls, progress.isPending]).toEqual([[], false]);
    clock.advance(500);
    expect(progress.isPending).toBe(true);
  });
});

describe('the WAL format', () => {
  /** The first 288 bytes of the WAL of a single etcd 3.5.30 member. */
  const GOLDEN =
    '040000000000008408041000000000001f00000000000081080110adb5aeb20b1a1508e7c5dcf8e1dc97aa0a10f891a1a6d2b18af2d101000e00000000000082' +
    '080510bcc5aed5011a040800100000007200000000000086080210a585a6ef0f1a6808011001180122600800100018e7c5dcf8e1dc97aa0a22507b226964223a' +
    '3734343332343138303838303037333434372c227065657255524c73223a5b22687474703a2f2f3132372e302e302e313a3338323332225d2c226e616d65223a' +
    '2264656661756c74227d0000000000001000000000000000080310a79dcbb80b1a0608011000180110000000000000000802109e94e5cd0f1a06080010021802' +
    '1800000000000000080310fdc286dd0d1a0e080210e7c5dcf8e1dc97aa0a1802';

  test("matches etcd's byte for byte, apart from the crc record that begins a write group", () => {
    const nodeID = 744324180880073447n;
    const wal = createWal(options(), { nodeID, clusterID: 15124259134801201400n });
    const context = Buffer.from('{"id":744324180880073447,"peerURLs":["http://127.0.0.1:38232"],"name":"default"}');
    const join = Buffer.concat([
      Buffer.from('0800100018e7c5dcf8e1dc97aa0a22', 'hex'),
      Buffer.from([context.length]),
      context,
    ]);
    wal.append({ term: 1, vote: 0n, commit: 1 }, [{ type: 1, term: 1, index: 1, data: join }], 'sync', note('join'));
    wal.append({ term: 2, vote: nodeID, commit: 2 }, [{ term: 2, index: 2 }], 'sync', note('empty'));
    loop.runAll();
    const written = toHex(fs.bytesOf(`${DIR}/${segmentName(0, 0).name}`).subarray(0, 288 + 16));
    // The crc record follows the head of 80 bytes.
    expect(written.slice(160, 192)).toMatch(/^0[4-8]0{12}..080410/);
    expect(written.slice(0, 160) + written.slice(192)).toBe(GOLDEN);
    expect(toHex(encodeEntry({ term: 2, index: 2 }))).toBe('080010021802');
  });
});

function hardState(term: number, commit: number): Uint8Array {
  return new Uint8Array([8, term, 16, 7, 24, commit]);
}
