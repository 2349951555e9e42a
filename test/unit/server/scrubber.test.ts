import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/ports/logger.ts';
import { Scrubber } from '../../../src/server/integrity/scrubber.ts';
import { ManualClock } from '../../support/manual-clock.ts';

test('a scheduled scrub waits while the volume is nearly full', () => {
  const clock = new ManualClock();
  let [isShort, begun] = [true, 0];
  const begin = () => {
    begun++;
    return undefined;
  };
  const deps = { clock, logger: silentLogger, begin, fileBytes: () => 0, onFinding: () => {}, onPassed: () => {} };
  new Scrubber({ intervalMs: 3_600_000, bytesPerSecond: 1 }, { ...deps, isShortOfSpace: () => isShort }).start(true);
  clock.advance(600_000);
  expect(begun).toBe(0);
  isShort = false;
  clock.advance(60_000);
  expect(begun).toBe(1);
});
