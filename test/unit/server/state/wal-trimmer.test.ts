import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { WalTrimmer } from '#server/state/wal-trimmer.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** Each entry of the log takes one byte. */
function setUp(backedUpIndex: number) {
  const clock = new ManualClock();
  const state = { deletedBytes: 0, flushes: 0, warnings: 0 };
  const volumes = { shortSegmentBytes: 10, walShortageBytes: -1 };
  new WalTrimmer({
    clock,
    logger: { ...silentLogger, warn: () => state.warnings++ },
    volumes,
    log: {
      limitSegments: () => {},
      usage: () => ({
        deletedBytes: state.deletedBytes,
        writtenBytes: 0,
        trimmableBytes: 0,
        backlogBytes: 0,
        storedBytes: 0,
      }),
      trim: (index, bytes, onDeleted) => onDeleted((state.deletedBytes = Math.min(index, state.deletedBytes + bytes))),
    },
    compactor: { awaitsFlush: true, trimmableIndex: 100 },
    flusher: { flushLater: () => state.flushes++ },
    backedUpIndex: () => backedUpIndex,
  }).start();
  const poll = (...shortages: number[]): typeof state => {
    for (const bytes of shortages) {
      volumes.walShortageBytes = bytes;
      clock.advance(100);
    }
    return state;
  };
  return poll;
}

test('does nothing without a shortage', () => {
  expect(setUp(0)(-5, 0)).toEqual({ deletedBytes: 0, flushes: 0, warnings: 0 });
});

test('pays for a shortage once, although the free space is sampled late', () => {
  expect(setUp(20)(20, 20, 20, 0, 0)).toEqual({ deletedBytes: 20, flushes: 1, warnings: 0 });
});

test('pays for a second shortage, and no more, if the first deletion shows only after three polls', () => {
  expect(setUp(100)(20, 20, 20, 20, 0, 5).deletedBytes).toBe(25);
});

test('stops at the limit of the flushes, and warns once of entries that the backup lacks', () => {
  expect(setUp(20)(21, 500, 500)).toMatchObject({ deletedBytes: 100, warnings: 1 });
});
