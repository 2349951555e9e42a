import { expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { MemoryMonitor } from '#member/wiring/memory-monitor.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { AMPLE_MEMORY } from '#server/memory-plan.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

// Any Node process exceeds 1 MB.
test.for([
  { totalBytes: 1e6, ownsProcess: true, isFull: true },
  { totalBytes: 1e12, ownsProcess: true, isFull: false },
  { totalBytes: 1e6, ownsProcess: false, isFull: false },
])('the pool learns whether the process is full: %o', ({ totalBytes, ownsProcess, isFull }) => {
  const clock = new ManualClock();
  const plan = { ...AMPLE_MEMORY, totalBytes };
  const pool = new MemoryPool(clock, plan.poolBytes);
  const monitor = new MemoryMonitor({ clock, logger: silentLogger, plan, pool, ownsProcess });
  onTestFinished(() => monitor.close());
  expect(pool.isProcessFull()).toBe(isFull);
});
