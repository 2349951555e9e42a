import { expect, test } from 'vitest';
import { withCopyCredit } from '#server/state/copy-credit.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('only the space that a copy has taken counts as free, and only while the WAL has some', () => {
  const clock = new ManualClock();
  let now = { freeBytes: 0, copyBytes: 0 };
  const statVolume = withCopyCredit(
    () => ({ totalBytes: 1000, freeBytes: now.freeBytes }),
    () => now.copyBytes,
    clock,
  );
  const after = (ms: number, freeBytes: number, copyBytes: number): number | undefined => {
    clock.advance(ms);
    now = { freeBytes, copyBytes };
    return statVolume()?.freeBytes;
  };
  expect(after(0, 400, 0)).toBe(400);
  expect(after(100, 250, 300), 'half of the copy').toBe(400);
  expect(after(9000, 60, 300), 'other files have grown').toBe(360);
  expect(after(100, 10, 300), 'nearly nothing is left').toBe(10);
  expect(after(100, 100, 0), 'the former file is being freed').toBe(400);
  expect(statVolume()?.hasCopy).toBe(true);
  expect(after(2000, 100, 0), 'a reader keeps the former file').toBe(100);
  expect(statVolume()?.hasCopy).toBeUndefined();
});
