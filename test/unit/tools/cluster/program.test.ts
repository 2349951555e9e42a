/** The path by which the units and the printed commands run quorate. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { programOf, variablesOf } from '#tools/cluster/program.ts';
import { memberDropIn } from '#tools/cluster/units.ts';
import { lacks, LINUX } from '../../../support/needs.ts';

/** Two releases, and the link `current` to the first. Not in TMPDIR, which the service cannot see. */
function installation(): string {
  const dir = realpathSync(mkdtempSync('/dev/shm/quorate-program-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const release of ['1', '2']) {
    mkdirSync(join(dir, release, 'lib'), { recursive: true });
    for (const file of ['quorate', 'lib/node', 'lib/quorate.mjs']) writeFileSync(join(dir, release, file), '');
  }
  symlinkSync(join(dir, '1'), join(dir, 'current'));
  mkdirSync(join(dir, 'bin'));
  symlinkSync(join(dir, '1/quorate'), join(dir, 'bin/quorate'));
  return dir;
}

test.skipIf(lacks(LINUX)).for([
  ['a link to the folder', 'current', ['2'], 'current/quorate'],
  ['a link on the PATH', '1', ['2', 'bin'], 'bin/quorate'],
  ['no link', '1', [], '1/quorate'],
] as const)('an archive with %s is run by that path', ([, folder, path, expected]) => {
  const dir = installation();
  const env = { PATH: path.map((each) => join(dir, each)).join(':') };
  const argv = ['node', join(dir, folder, 'lib/quorate.mjs')];
  expect(programOf({ argv, execPath: join(dir, '1/lib/node'), execArgv: [], env })).toEqual([join(dir, expected)]);
});

test.skipIf(lacks(LINUX))('a package keeps the links to Node and to its folder', () => {
  const dir = installation();
  symlinkSync(join(dir, '2/lib/node'), join(dir, 'bin/node'));
  const script = join(dir, 'current/lib/quorate.mjs');
  const started = { argv: ['node', script], execPath: join(dir, '2/lib/node'), execArgv: ['--x'] };
  expect(programOf({ ...started, env: { PATH: join(dir, 'bin') } })).toEqual([join(dir, 'bin/node'), '--x', script]);
});

test("the unit of a package keeps the launcher's variables, and that of an archive needs none", () => {
  const env = { MALLOC_ARENA_MAX: '1', UV_THREADPOOL_SIZE: '8', AWS_SECRET_ACCESS_KEY: 'secret' };
  const linesOf = (program: string[]) =>
    memberDropIn(program, '/etc/quorate/environment', variablesOf(program, env)).match(/^Environment=.*/gm);
  expect(linesOf(['/usr/bin/node', '/opt/quorate.mjs'])).toEqual([
    'Environment=MALLOC_ARENA_MAX=1',
    'Environment=UV_THREADPOOL_SIZE=8',
  ]);
  expect(linesOf(['/opt/quorate/quorate'])).toBeNull();
});
