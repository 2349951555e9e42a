/** A released version of quorate, built from this repository's history, for tests of upgrades. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import nodeOptions from '../../scripts/node-options.json' with { type: 'json' };
import { ability, type Need } from './needs.ts';
import type { Command } from './server-process.ts';

const REPO = join(import.meta.dirname, '../..');
const run = promisify(execFile);

/** The commit of each release. 0.1.0 reports etcd version 3.6.12, and 0.2.0 reports 3.7.4. */
const COMMITS = {
  '0.1.0': 'be9d69c',
  '0.2.0': 'ab876f6',
  '0.3.0': '53418d11',
  '0.4.0': 'f4fc4260',
  '0.5.0': 'bd83d90a',
  '0.6.0': '88df3842',
  '0.7.0': '4099e082',
} as const;

export type Release = keyof typeof COMMITS;
/** The releases with storage format 1. */
export const RELEASES = ['0.1.0', '0.2.0'] as const;
export const ALL_RELEASES = Object.keys(COMMITS) as readonly Release[];
export const PREVIOUS: Release = '0.7.0';
/** The releases up to this one shipped Node 24 and the same LMDB, so they share its locked packages. */
const LOCKED_BY: Release = '0.6.0';
const NODE = 'node_modules/.bin/node';
const NPM_OPTIONS = ['--ignore-scripts', '--no-audit', '--no-fund'];

/** A shallow clone lacks the commit from which a release is built. */
export function releaseCommit(release: Release): Need {
  const args = ['-C', REPO, 'cat-file', '-e', `${COMMITS[release]}^{commit}`];
  return ability(`a git clone that holds release ${release}`, 'git', ...args);
}

/** Provides the shared packages, and those that only the release needs. */
async function bringPackages(dir: string): Promise<void> {
  const shared = join(await releasedTree(LOCKED_BY), 'node_modules');
  const { dependencies = {} } = JSON.parse(await readFile(join(dir, 'package.json'), 'utf8')) as {
    dependencies?: Record<string, string>;
  };
  const missing = Object.entries(dependencies).filter(([name]) => !existsSync(join(shared, name)));
  const own = join(dir, 'node_modules');
  if (missing.length > 0) {
    const places = join(dir, 'packages');
    await mkdir(places);
    await writeFile(join(places, 'package.json'), '{"private":true}');
    const names = missing.map(([name, version]) => `${name}@${version}`);
    await run('npm', ['install', '--no-save', ...NPM_OPTIONS, ...names], { cwd: places });
    await rename(join(places, 'node_modules'), own);
  } else await mkdir(own);
  for (const name of await readdir(shared)) {
    if (!existsSync(join(own, name))) await symlink(join(shared, name), join(own, name));
  }
}

export async function releasedQuorate(release: Release = '0.1.0'): Promise<Command> {
  const tree = await releasedTree(release);
  return { kind: 'quorate', file: join(tree, NODE), args: [...nodeOptions, join(tree, 'dist/quorate.mjs')] };
}

/** Builds it outside the repository, once, with the Node and the LMDB that its users have. */
export async function releasedTree(release: Release): Promise<string> {
  const commit = COMMITS[release];
  const dir = join(tmpdir(), `quorate-release-${commit}`);
  if (!existsSync(dir)) {
    const building = `${dir}-${process.pid}`;
    await mkdir(building);
    await run('sh', ['-c', `git archive ${commit} | tar x -C '${building}'`], { cwd: REPO });
    const hasOwnPackages = ALL_RELEASES.indexOf(release) >= ALL_RELEASES.indexOf(LOCKED_BY);
    if (hasOwnPackages) await run('npm', ['ci', ...NPM_OPTIONS], { cwd: building });
    else await bringPackages(building);
    await run(join(building, NODE), [join(building, 'scripts/build.ts')], { cwd: building });
    // Another test may have been quicker.
    await rename(building, dir).catch(() => rm(building, { recursive: true, force: true }));
  }
  return dir;
}
