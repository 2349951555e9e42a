/** The Docker engine for these tests, or the reason why there is none. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { etcdImage } from './etcd-image.ts';
import { type Need } from '../../support/needs.ts';

const REPO = join(import.meta.dirname, '../../..');
const IMAGE = 'quorate:test';
const run = promisify(execFile);

/** A Docker engine, as reported by scripts/docker/with-engine.sh. */
export const ENGINE: Need = () =>
  process.env['QUORATE_DOCKER'] === 'yes'
    ? undefined
    : (process.env['QUORATE_NO_DOCKER'] ?? 'tests in containers run by `npm run docker:test`');

/** DOCKER_TESTS=long selects the longer tests. */
export const isLong = process.env['DOCKER_TESTS'] === 'long';

/** Runs the docker command, and resolves to its output. */
export async function docker(...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await run('docker', args, { maxBuffer: 1 << 28 });
  return (stdout + stderr).trim();
}

export async function inspect(id: string, format: string): Promise<string> {
  return docker('inspect', '--format', format, id);
}

const built = new Map<string, Promise<string>>();

/** Builds the image, or another target of the Dockerfile, and resolves to its tag. Unchanged layers are cached. */
export function image(target?: string): Promise<string> {
  const tag = target === undefined ? IMAGE : `${IMAGE}-${target}`;
  let building = built.get(tag);
  if (building === undefined) {
    building = build(tag, target);
    built.set(tag, building);
  }
  return building;
}

async function build(tag: string, target: string | undefined): Promise<string> {
  const args = target === undefined ? [] : ['--target', target, '--build-arg', `ETCD_IMAGE=${await etcdImage()}`];
  const { stdout } = await run('bash', [join(REPO, 'scripts/docker/build-image.sh'), tag, ...args]);
  console.log(stdout.trim());
  return tag;
}
