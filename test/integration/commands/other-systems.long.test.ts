/** What quorate needs from a machine, and what it says on one that lacks it. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { GLIBC_MIN } from '#adapters/storage/require-addon.ts';
import nodeEnvironment from '../../../scripts/node-environment.json' with { type: 'json' };
import { lacks, LINUX } from '../../support/needs.ts';

const REPO = join(import.meta.dirname, '../../..');
const read = (path: string): string => readFileSync(join(REPO, path), 'latin1');

test.skipIf(lacks(LINUX))('the manual names a glibc that is enough for LMDB', () => {
  const addon = read(`node_modules/@lmdb/lmdb-linux-${process.arch}/node.napi.glibc.node`);
  const needed = Math.max(...addon.match(/(?<=GLIBC_2\.)\d+/g)!.map(Number));
  expect(needed).toBeLessThanOrEqual(Number(GLIBC_MIN.slice('2.'.length)));
  for (const page of ['README.md', 'docs/tutorial.md']) expect(read(page)).toContain(`glibc ${GLIBC_MIN}`);
});

test('with an older glibc, the command names the requirement and the image in one line', () => {
  const loader = `const { dlopen } = process;
    process.dlopen = (module, path) => {
      if (!path.includes('@lmdb')) return dlopen(module, path);
      throw new Error("/lib64/libc.so.6: version \`GLIBC_2.33' not found (required by " + path + ")");
    };`;
  const args = [
    `--import=data:text/javascript,${encodeURIComponent(loader)}`,
    join(REPO, 'dist/quorate.mjs'),
    '--help',
  ];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  expect(stderr).toMatch(/^quorate: LMDB needs glibc 2\.34 or newer .* container image\n$/);
  expect(status).toBe(1);
});

test('the image sets the variables that its shebang omits', () => {
  const assignments = Object.entries(nodeEnvironment).map(([name, value]) => `${name}=${value}`);
  for (const stage of read('Dockerfile').split('FROM scratch').slice(1))
    expect(stage).toContain(`\nENV ${assignments.join(' ')}\n`);
});
