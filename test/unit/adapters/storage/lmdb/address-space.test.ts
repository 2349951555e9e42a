import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { mapSizeBytes } from '#adapters/storage/lmdb/address-space.ts';
import { lacks, LINUX } from '../../../../support/needs.ts';

const GIB = 1024 ** 3;
const SOURCE = join(import.meta.dirname, '../../../../../src/adapters/storage/lmdb/address-space.ts');

test('the map size is QUORATE_MAP_GIB, or 64 GiB by default', () => {
  expect(mapSizeBytes({})).toBe(64 * GIB);
  expect(mapSizeBytes({ QUORATE_MAP_GIB: '8' })).toBe(8 * GIB);
  for (const bad of ['0', '1.5', '8G', '']) {
    expect(() => mapSizeBytes({ QUORATE_MAP_GIB: bad })).toThrow(`QUORATE_MAP_GIB=${bad}: must be a whole number`);
  }
});

test.skipIf(lacks(LINUX))('the map size is reduced under an address space limit', () => {
  const script = `import { mapSizeBytes } from ${JSON.stringify(SOURCE)}; console.log(mapSizeBytes({}));`;
  const limited = `ulimit -v ${50 * 1024 * 1024} && exec "$0" --input-type=module -e "$1"`;
  const { stdout, stderr } = spawnSync('bash', ['-c', limited, process.execPath, script], { encoding: 'utf8' });
  expect(Number(stdout), stderr).toBe(16 * GIB);
});
