import { expect, test, vi } from 'vitest';
import { SnapshotCopy } from '#adapters/storage/bbolt/snapshot-copy.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import { JobRunner } from '#server/job-runner.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

test('closing a copy stops its writer, and only then removes the file', async () => {
  const clock = new ManualClock();
  const [removeAsync, abort, close] = [vi.fn<() => void>(), vi.fn<() => void>(), vi.fn<() => void>()];
  const job = { isBlocked: true, step: () => expect.unreachable(), result: () => 0, abort, close };
  const files = { removeAsync } as unknown as FileSystem;
  const copy = new SnapshotCopy({ files, jobs: new JobRunner(clock) }, 'copy', job);
  const calls = () => [abort, close, removeAsync].map(({ mock }) => mock.calls.length);
  const written = copy.written();
  copy.close(new Error('no space'));
  clock.advance(100);
  expect(calls()).toEqual([1, 0, 0]);
  job.isBlocked = false;
  clock.advance(100);
  await expect(written).rejects.toThrow('no space');
  expect(calls()).toEqual([1, 1, 1]);
});
