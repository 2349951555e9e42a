import { describe, expect, it } from 'vitest';
import { NoSpaceError } from '#core/mvcc/backend.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { createEtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { LogBarrier } from '#server/raft/log-barrier.ts';
import { Flusher } from '#server/state/flusher.ts';
import { MemoryBackend } from '../../../support/memory-backend.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const key = (text: string): Uint8Array => new TextEncoder().encode(text);

function setUp() {
  const clock = new ManualClock();
  const backend = new MemoryBackend({ later: (run) => clock.after(5, run) });
  const buffer = new WriteBuffer(backend);
  const flushed: number[] = [];
  const errors: Error[] = [];
  let applied = 0;
  const disk = { hasRoom: true };
  const noSpaceReports: (string | undefined)[] = [];
  const raft = { committed: Infinity, durableIndex: Infinity };
  const log = new LogBarrier({ raft, clock, timeoutMs: 7000 });
  const syncTo = (index: number): void => {
    raft.durableIndex = index;
    log.check();
  };
  const flusher = new Flusher(
    { intervalMs: 100, flushBytes: 10_000, pendingBytesMax: 20_000 },
    {
      backend,
      buffer,
      clock,
      log,
      stamp: () => {
        buffer.put('meta', key('applied'), key(String(applied)));
        return { appliedIndex: applied };
      },
      onFlushed: (index) => flushed.push(index),
      onError: (error) => errors.push(error),
      metrics: createEtcdMetrics(new MetricRegistry()).disk,
      hasRoom: () => disk.hasRoom,
      onNoSpace: (error) => noSpaceReports.push(error?.message),
    },
  );
  const apply = (bytes = 10): void => {
    applied++;
    buffer.put('cur', key(`k${applied}`), new Uint8Array(bytes));
    flusher.noteApplied();
  };
  const stored = (): number => {
    const view = backend.view();
    const row = view.get('meta', key('applied'));
    view.close();
    return row === undefined ? 0 : Number(new TextDecoder().decode(row));
  };
  return { clock, backend, flusher, disk, noSpaceReports, flushed, errors, apply, stored, syncTo };
}

describe('Flusher', () => {
  it.each([0, 200])('finishes although a commit fails, %d ms after the last write', (ms) => {
    const { clock, backend, flusher, errors, apply } = setUp();
    backend.failNextCommit(new Error('I/O error'));
    apply();
    clock.advance(ms);
    let done = 0;
    flusher.finish(() => done++);
    clock.advance(1000);
    expect([done, errors.length]).toEqual([1, 1]);
  });

  it("delays a database commit until the WAL is durable up to the batch's applied index, but not for entries applied later", () => {
    const { clock, flusher, apply, stored, syncTo } = setUp();
    syncTo(0);
    apply(10_000);
    apply();
    let isHeld = false;
    flusher.hold(() => (isHeld = true));
    clock.advance(60_000);
    expect([stored(), isHeld]).toEqual([0, false]);
    syncTo(1);
    clock.advance(10);
    expect([stored(), isHeld]).toEqual([1, true]);
  });

  it.each([
    { bytes: 10, syncMs: 100, index: 1 },
    { bytes: 10, syncMs: 2000, index: 0 },
    { bytes: 10_000, syncMs: 100, index: 1 },
    { bytes: 10_000, syncMs: 2000, index: 0 },
  ])(
    'finish() commits pending changes if the WAL syncs soon, and otherwise ends without committing them: %o',
    ({ bytes, syncMs, index }) => {
      const { clock, flusher, apply, stored, syncTo } = setUp();
      syncTo(0);
      apply(bytes);
      let done = 0;
      flusher.finish(() => done++);
      clock.after(syncMs, () => syncTo(1));
      clock.advance(600);
      expect(done).toBe(1);
      clock.advance(5000);
      expect([done, stored()]).toEqual([1, index]);
    },
  );

  it('commits the changes together with the applied index once per interval', () => {
    const { clock, flushed, apply, stored } = setUp();
    apply();
    apply();
    clock.advance(99);
    expect([flushed, stored()]).toEqual([[], 0]);
    clock.advance(10);
    expect([flushed, stored()]).toEqual([[2], 2]);
    clock.advance(1000);
    expect(flushed).toEqual([2]);
  });

  it('commits immediately when many bytes are pending, and then commits the changes made meanwhile', () => {
    const { clock, flushed, apply } = setUp();
    apply(10_000);
    apply(10_000);
    clock.advance(20);
    expect(flushed).toEqual([1, 2]);
  });

  describe('a commit that fails with ENOSPC despite reported free space', () => {
    function refusing(): ReturnType<typeof setUp> & { readonly refusals: { left: number } } {
      const made = setUp();
      const refusals = { left: 0 };
      const commit = made.backend.commit.bind(made.backend);
      made.backend.commit = (batch, done) => {
        if (refusals.left-- > 0) made.clock.after(5, () => done(new NoSpaceError('no blocks')));
        else commit(batch, done);
      };
      return { ...made, refusals };
    }

    it('is retried until it succeeds, and later changes are committed after it', () => {
      const { clock, flusher, refusals, noSpaceReports, flushed, errors, apply, stored } = refusing();
      refusals.left = 3;
      apply();
      let done = 0;
      flusher.flush(() => done++);
      clock.advance(600);
      apply();
      expect([flushed, done, errors, noSpaceReports]).toEqual([[], 0, [], ['no blocks']]);
      clock.advance(2000);
      expect([flushed, stored(), done, errors, noSpaceReports]).toEqual([[1, 2], 2, 1, [], ['no blocks', undefined]]);
    });

    it('is reported again every minute while it keeps failing', () => {
      const { clock, refusals, noSpaceReports, apply } = refusing();
      refusals.left = Infinity;
      apply();
      clock.advance(59_000);
      expect(noSpaceReports).toEqual(['no blocks']);
      clock.advance(123_000);
      expect(noSpaceReports).toEqual(Array(4).fill('no blocks'));
      refusals.left = 0;
      clock.advance(1000);
      expect(noSpaceReports.at(-1)).toBeUndefined();
    });

    it('does not keep finish() waiting after release() of a hold that had let commits resume', () => {
      const { clock, flusher, refusals, apply } = refusing();
      refusals.left = 1000;
      flusher.hold(
        () => {},
        () => true,
      );
      apply(10_000);
      clock.advance(100);
      let done = 0;
      flusher.finish(() => done++);
      clock.advance(5000);
      expect(done).toBe(0);
      flusher.release();
      expect(done).toBe(1);
    });

    it.each([0, 7, 507])('does not block a shutdown that begins %d ms after the first attempt', (ms) => {
      const { clock, flusher, refusals, flushed, errors, apply } = refusing();
      refusals.left = 1000;
      apply();
      flusher.flush(() => {});
      clock.advance(ms);
      let done = 0;
      flusher.finish(() => done++);
      clock.advance(20);
      expect([flushed, done, errors]).toEqual([[], 1, []]);
      const { left } = refusals;
      clock.advance(5000);
      expect(refusals.left).toBe(left);
    });
  });

  it('delays a commit that would not fit on the disk, and keeps the pending changes', () => {
    const { clock, flusher, disk, flushed, errors, apply, stored } = setUp();
    disk.hasRoom = false;
    apply();
    let done = 0;
    flusher.flush(() => done++);
    apply(20_000);
    clock.advance(10_000);
    expect([flushed, done, errors, flusher.isFull]).toEqual([[], 0, [], true]);
    disk.hasRoom = true;
    clock.advance(600);
    expect([flushed.at(-1), done, stored(), flusher.isFull]).toEqual([2, 1, 2, false]);
  });

  it('attempts a commit every 15 s even if it appears not to fit on the disk, because it may free space', () => {
    const { clock, disk, flushed, apply, stored } = setUp();
    disk.hasRoom = false;
    apply();
    clock.advance(14_000);
    expect(flushed).toEqual([]);
    clock.advance(2000);
    expect([flushed, stored()]).toEqual([[1], 1]);
    apply();
    clock.advance(14_000);
    expect(flushed).toEqual([1]);
    clock.advance(2000);
    expect([flushed, stored()]).toEqual([[1, 2], 2]);
  });

  it('reports isFull while the buffer is over its limit, and clears it after a commit', () => {
    const { clock, flusher, apply } = setUp();
    flusher.hold(() => {});
    apply(25_000);
    expect(flusher.isFull).toBe(true);
    flusher.release();
    clock.advance(200);
    expect(flusher.isFull).toBe(false);
  });

  it('flush() waits for everything applied before it, also during another flush', () => {
    const { clock, flusher, apply, stored } = setUp();
    apply(10_000);
    apply();
    let seen = -1;
    flusher.flush(() => {
      seen = stored();
    });
    clock.advance(20);
    expect(seen).toBe(2);
  });

  it('hold() waits for the commit in progress, and blocks further commits until release()', () => {
    const { clock, flusher, flushed, apply } = setUp();
    apply(10_000);
    let held = false;
    flusher.hold(() => {
      held = true;
    });
    expect(held).toBe(false);
    clock.advance(10);
    expect([held, flushed]).toEqual([true, [1]]);
    apply(10_000);
    clock.advance(1000);
    expect(flushed).toEqual([1]);
    flusher.release();
    clock.advance(200);
    expect(flushed).toEqual([1, 2]);
  });

  it('asks the holder to let commits resume once the buffer is half full', () => {
    const { clock, flusher, flushed, apply } = setUp();
    let resumeRequests = 0;
    let mayResume = false;
    const tryResume = (): boolean => {
      resumeRequests++;
      return mayResume;
    };
    flusher.hold(() => {}, tryResume);
    let isNextReady = false;
    flusher.hold(() => {
      isNextReady = true;
    });
    apply(9000);
    clock.advance(1000);
    expect([resumeRequests, flushed]).toEqual([0, []]);
    apply(1000);
    clock.advance(1000);
    expect([resumeRequests > 0, flushed]).toEqual([true, []]);
    mayResume = true;
    apply();
    clock.advance(10);
    apply();
    clock.advance(1000);
    expect([flushed, isNextReady]).toEqual([[3, 4], false]);
    flusher.release();
    expect(isNextReady).toBe(true);
    flusher.release();
  });

  it('finish() waits for release(), even if the holder has let commits resume', () => {
    const { clock, flusher, flushed, apply } = setUp();
    flusher.hold(
      () => {},
      () => true,
    );
    apply(10_000);
    clock.advance(10);
    apply();
    let isDone = false;
    flusher.finish(() => {
      isDone = true;
    });
    clock.advance(1000);
    expect([flushed, isDone]).toEqual([[1], false]);
    flusher.release();
    clock.advance(10);
    expect([flushed, isDone]).toEqual([[1, 2], true]);
  });

  it('hold() waits for a commit that was started from the callback of the previous one', () => {
    const { clock, backend, flusher, apply } = setUp();
    apply();
    flusher.flush(() => {
      apply();
      flusher.flush(() => {});
    });
    const writing: boolean[] = [];
    flusher.hold(() => writing.push(backend.isWriting));
    clock.advance(7);
    expect(writing).toEqual([]);
    clock.advance(10);
    expect(writing).toEqual([false]);
  });

  it("grants one hold at a time, including a hold requested from a commit's callback", () => {
    const { clock, flusher, apply } = setUp();
    apply();
    const holders: string[] = [];
    flusher.flush(() => flusher.hold(() => holders.push('first')));
    flusher.hold(() => holders.push('second'));
    clock.advance(10);
    expect(holders).toHaveLength(1);
    flusher.release();
    expect(holders.sort()).toEqual(['first', 'second']);
  });

  it('reports a failed commit, and commits nothing afterwards', () => {
    const { clock, backend, flushed, errors, apply } = setUp();
    backend.failNextCommit(new Error('disk on fire'));
    apply();
    clock.advance(200);
    apply();
    clock.advance(1000);
    expect(errors.map(({ message }) => message)).toEqual(['disk on fire']);
    expect(flushed).toEqual([]);
  });
});
