/** A released version of quorate, built from this repository's history, for tests of upgrades. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { QUORATE_VERSION } from '#adapters/config/version.ts';
import { OLDEST_PEER_RELEASE } from '#core/membership/versions.ts';
import nodeOptions from '../../scripts/node-options.json' with { type: 'json' };
import { ability, type Need } from './needs.ts';
import { quorateCommand } from './quorate-process.ts';
import type { Command } from './server-process.ts';

const REPO = join(import.meta.dirname, '../..');
const run = promisify(execFile);

/** The commit of each release. */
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
export const ALL_RELEASES = Object.keys(COMMITS) as readonly Release[];
/** test/releases has the data of each. This version records its own before it has a commit to name. */
export const RECORDED_RELEASES: readonly string[] = [...new Set([...ALL_RELEASES, QUORATE_VERSION])];
/** Tests build only these. Of the others, they open recorded data (test/releases). */
export const PEER_RELEASES: readonly Release[] = ALL_RELEASES.slice(ALL_RELEASES.indexOf(OLDEST_PEER_RELEASE));
export const PREVIOUS: Release = '0.7.0';
const NODE = 'node_modules/.bin/node';
const NPM_OPTIONS = ['--ignore-scripts', '--no-audit', '--no-fund'];

/** A shallow clone lacks the commit from which a release is built. */
export function releaseCommit(release: Release): Need {
  const args = ['-C', REPO, 'cat-file', '-e', `${COMMITS[release]}^{commit}`];
  return ability(`a git clone that holds release ${release}`, 'git', ...args);
}

/** Copies the release's Helm chart into `dir`, and returns its path. */
export async function releasedChart(release: Release, dir: string): Promise<string> {
  await extract(release, dir, 'deploy/helm/quorate');
  return join(dir, 'deploy/helm/quorate');
}

async function extract(release: Release, dir: string, path: string): Promise<void> {
  await mkdir(dir, { recursive: true });
  await run('sh', ['-c', `git archive ${COMMITS[release]} ${path} | tar x -C '${dir}'`], { cwd: REPO });
}

export async function releasedQuorate(release: Release): Promise<Command> {
  const tree = await releasedTree(release);
  return { kind: 'quorate', file: join(tree, NODE), args: [...nodeOptions, join(tree, 'dist/quorate.mjs')] };
}

/** The release with this name, or else the present code. Call it within withBundle(). */
export async function releasedOrPresent(name: string): Promise<Command> {
  const release = ALL_RELEASES.find((each) => each === name);
  return release === undefined ? quorateCommand() : releasedQuorate(release);
}

/** Builds it outside the repository, once, with the Node and the LMDB that its users have. */
export async function releasedTree(release: Release): Promise<string> {
  if (!PEER_RELEASES.includes(release)) throw new Error(`${release} is no supported peer: use its recorded data`);
  const commit = COMMITS[release];
  const dir = join(tmpdir(), `quorate-release-${commit}`);
  if (!existsSync(dir)) {
    const building = `${dir}-${process.pid}`;
    await extract(release, building, '.');
    await run('npm', ['ci', ...NPM_OPTIONS], { cwd: building });
    await run(join(building, NODE), [join(building, 'scripts/build.ts')], { cwd: building });
    // Another test may have been quicker.
    await rename(building, dir).catch(() => rm(building, { recursive: true, force: true }));
  }
  return dir;
}
