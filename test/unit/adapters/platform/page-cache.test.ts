import { expect, it } from 'vitest';
import { PageCacheMonitor } from '#adapters/platform/page-cache.ts';

const MB = 1024 ** 2;

function setUp(fileBytes: number, availableBytes: number) {
  const state = { nowMs: 0, readBytes: 0, fileBytes, availableBytes };
  const cache = new PageCacheMonitor(() => state.fileBytes, {
    nowMs: () => state.nowMs,
    diskReadBytes: () => state.readBytes,
    availableBytes: () => state.availableBytes,
  });
  const isColdAfter = (seconds: number, readBytes: number): boolean => {
    state.nowMs += seconds * 1000;
    state.readBytes += readBytes;
    return cache.isCold;
  };
  return { state, isColdAfter };
}

it('the database counts as cold for 10 s after disk reads, if the file exceeds the available memory', () => {
  const { isColdAfter } = setUp(2000 * MB, 500 * MB);
  expect(isColdAfter(1, 0)).toBe(false);
  expect(isColdAfter(1, 100 * 1024)).toBe(false);
  expect(isColdAfter(1, MB)).toBe(true);
  expect(isColdAfter(9, 0)).toBe(true);
  expect(isColdAfter(1, 0)).toBe(false);
});

it('ignores disk reads while the file fits in the available memory', () => {
  const { state, isColdAfter } = setUp(800 * MB, 4000 * MB);
  expect(isColdAfter(1, 50 * MB)).toBe(false);
  state.availableBytes = 700 * MB;
  expect(isColdAfter(1, 50 * MB)).toBe(true);
});

it('ignores disk reads while the file is small, also without available memory', () => {
  const { state, isColdAfter } = setUp(10 * MB, 0);
  expect(isColdAfter(1, 50 * MB)).toBe(false);
  state.fileBytes = 100 * MB;
  expect(isColdAfter(1, 50 * MB)).toBe(true);
});
