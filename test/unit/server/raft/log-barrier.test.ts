import { expect, test } from 'vitest';
import { LogBarrier } from '#server/raft/log-barrier.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('untilDurable resolves when the WAL is synced, and rejects on abort or timeout', async () => {
  const clock = new ManualClock();
  const raft = { committed: 9, durableIndex: 3 };
  const barrier = new LogBarrier({ raft, clock, timeoutMs: 7000 });
  const stopping = new AbortController();
  const late = barrier.untilDurable(9);
  const aborted = barrier.untilDurable(8, stopping.signal);
  const synced = barrier.untilDurable(5);
  await barrier.untilDurable(3);
  raft.durableIndex = 5;
  barrier.check();
  await synced;
  stopping.abort();
  await expect(aborted).rejects.toThrow('lacks entry 8');
  clock.advance(7000);
  await expect(late).rejects.toThrow('lacks entry 9');
});

test('the timeout of untilDurable restarts only when the durable index advances', async () => {
  const clock = new ManualClock();
  const raft = { committed: 9, durableIndex: 3 };
  const barrier = new LogBarrier({ raft, clock, timeoutMs: 7000 });
  const [slow, stuck] = [barrier.untilDurable(6), barrier.untilDurable(9)];
  for (const index of [4, 5, 6, 6]) {
    clock.advance(6000);
    raft.durableIndex = index;
    barrier.check();
  }
  await slow;
  clock.advance(1000);
  await expect(stuck).rejects.toThrow('lacks entry 9');
});
