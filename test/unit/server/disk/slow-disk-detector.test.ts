import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { SlowDiskDetector } from '#server/disk/slow-disk-detector.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

type Writes = readonly [count: number, syncMs: number, commitMs: number];

const SLOW: Writes = [5, 500, 2];
const BRIEFLY_SLOW: Writes = [4, 500, 2];

test.each<[string, Writes[], boolean]>([
  ['one slow disk', [SLOW], true],
  ['one fast sync of a slow disk', [SLOW, [1, 1, 2]], true],
  ['a disk that has recovered', [SLOW, [5, 1, 2]], false],
  ['latency spikes', [BRIEFLY_SLOW, [1, 1, 2], BRIEFLY_SLOW], false],
  ['equally slow disks', [[20, 1000, 500]], false],
  ['the slowest of fast disks', [[20, 20, 1]], false],
  ['a sole voter', [[20, 500, 500]], false],
])('%s', (_name, writes, isSlow) => {
  const clock = new ManualClock();
  const raft = { committed: 0, durableIndex: 0, lastIndex: 0 };
  const detector = new SlowDiskDetector({ raft, clock, logger: silentLogger });
  const advance = (index: keyof typeof raft): void => {
    raft[index]++;
    detector.observe();
  };
  for (const [count, syncMs, commitMs] of writes) {
    for (let i = 0; i < count; i++) {
      advance('lastIndex');
      clock.after(syncMs, () => advance('durableIndex'));
      clock.after(commitMs, () => advance('committed'));
      clock.advance(2000);
    }
  }
  expect(detector.isSlow).toBe(isSlow);
});
