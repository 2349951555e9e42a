import { statfsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { spaceOf } from '#adapters/platform/volume.ts';

test.each([
  ['virtiofs', { bsize: 1024 ** 2, frsize: 4096 }],
  ['a Node release without frsize', { bsize: 4096, frsize: undefined }],
])('free space is computed with the right block size on %s', (_, sizes) => {
  const stats = Object.assign(statfsSync('.'), { blocks: 10, bavail: 2 }, sizes);
  expect(spaceOf(stats)).toEqual({ freeBytes: 8192, totalBytes: 40_960 });
});
