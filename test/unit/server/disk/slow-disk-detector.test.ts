import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { SlowDiskDetector } from '#server/disk/slow-disk-detector.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

type Writes = readonly [count: number, syncMs: number, commitMs: number];

const SLOW: Writes = [5, 500, 2];
const BRIEFLY_SLOW: Writes = [4, 500, 2];

test.each<[string, Writes[], boolean]>([
  ['a disk much slower than the quorum is slow', [SLOW], true],
  ['one fast sync does not clear the slow state', [SLOW, [1, 1, 2]], true],
  ['a disk that has recovered is not slow', [SLOW, [5, 1, 2]], false],
  ['brief latency spikes do not make a disk slow', [BRIEFLY_SLOW, [1, 1, 2], BRIEFLY_SLOW], false],
  ['a disk is not slow if the other members are similarly slow', [[20, 1000, 500]], false],
  ['the slowest of several fast disks is not slow', [[20, 20, 1]], false],
  ['the disk of a sole voter is not slow', [[20, 500, 500]], false],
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
