import { expect, test } from 'vitest';
import { defragAtStart } from '#member/bootstrap/defrag-at-start.ts';
import type { Backend } from '#core/mvcc/backend.ts';
import { silentLogger } from '#core/ports/logger.ts';

const MIB = 1024 ** 2;

function backend(error?: Error) {
  const state = { times: 0 };
  const fake = {
    sizeBytes: () => 10 * MIB,
    sizeInUseBytes: () => 3 * MIB,
    defragment: (done: (error: Error | undefined) => void) => {
      state.times++;
      done(error);
    },
  };
  return { state, fake: fake as unknown as Backend };
}

test.each([
  [0, 0],
  [1, 1],
  [7, 1],
  [8, 0],
])('with a threshold of %d MiB and 7 MiB reclaimable, defragments %d times', async (threshold, times) => {
  const { state, fake } = backend();
  await defragAtStart(fake, threshold, silentLogger);
  expect(state.times).toBe(times);
});

test('a failed defragmentation does not abort the start', async () => {
  const { fake } = backend(new Error('no space'));
  await expect(defragAtStart(fake, 1, silentLogger)).resolves.toBeUndefined();
});
