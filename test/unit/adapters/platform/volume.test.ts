import { statfsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { spaceOf } from '#adapters/platform/volume.ts';

test('free space is computed with the right block size on virtiofs', () => {
  const stats = Object.assign(statfsSync('.'), { blocks: 10, bavail: 2, bsize: 1024 ** 2, frsize: 4096 });
  expect(spaceOf(stats)).toEqual({ freeBytes: 8192, totalBytes: 40_960 });
});
