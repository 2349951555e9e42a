/** How the servers are run: with only names and addresses on their command lines. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { buildSync } from 'esbuild';
import { etcdBinDir, etcdToolPath } from '../../test/support/real-etcd.ts';
import type { ServerSpec } from './server.ts';

const ROOT = join(import.meta.dirname, '../..');

/** Bundles the sources of a checkout as they are now, as for production. A package without sources runs as it was built. */
export function quorateSpec(workDir: string, checkout = ROOT): ServerSpec {
  mkdirSync(workDir, { recursive: true });
  const { bundle, version, nodeOptions, env } = hasSources(checkout) ? build(workDir, checkout) : prebuilt(checkout);
  // Loading TypeScript would add Node's type stripper to the server's memory.
  const probeFile = join(workDir, 'loop-probe.mjs');
  buildSync({ entryPoints: [join(import.meta.dirname, 'loop-probe.ts')], outfile: probeFile, format: 'esm' });
  return {
    contender: 'quorate',
    kind: 'quorate',
    version,
    file: process.execPath,
    args: (probe) => [...nodeOptions, ...(probe ? ['--import', probeFile] : []), bundle],
    env,
    tool: [process.execPath, ...nodeOptions, bundle],
  };
}

interface Build {
  readonly bundle: string;
  readonly version: string;
  readonly nodeOptions: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

function hasSources(checkout: string): boolean {
  return existsSync(join(checkout, 'scripts/build.ts'));
}

function build(workDir: string, checkout: string): Build {
  const modules = join(checkout, 'node_modules');
  if (!existsSync(modules)) throw new Error(`${checkout} has no node_modules: run npm ci there`);
  // The bundle loads LMDB from the nearest node_modules.
  if (!existsSync(join(workDir, 'node_modules'))) symlinkSync(modules, join(workDir, 'node_modules'));
  const json = (path: string): unknown => JSON.parse(readFileSync(join(checkout, path), 'utf8'));
  const bundle = join(workDir, 'quorate.mjs');
  run(process.execPath, [join(checkout, 'scripts/build.ts'), `--outfile=${bundle}`]);
  return {
    bundle,
    version: (json('package.json') as { version: string }).version,
    nodeOptions: json('scripts/node-options.json') as string[],
    env: json('scripts/node-environment.json') as Record<string, string>,
  };
}

/** The bundle's first line holds its environment and Node's options: `#!/usr/bin/env -S NAME=VALUE… node OPTION…`. */
function prebuilt(dir: string): Build {
  const bundle = join(dir, 'dist/quorate.mjs');
  if (!existsSync(bundle)) throw new Error(`${dir} has neither quorate's sources nor dist/quorate.mjs`);
  const [, variables, options] = /^#!\S+ -S (.*) node (.*)/.exec(readFileSync(bundle, 'utf8')) ?? [];
  const { stdout } = spawnSync(process.execPath, [bundle, '--version'], { encoding: 'utf8' });
  const version = /quorate Version: (\S+)/.exec(stdout)?.[1];
  if (variables === undefined || options === undefined || version === undefined)
    throw new Error(`${bundle} does not state its version and Node's options: use a checkout of that release`);
  const env = Object.fromEntries(variables.split(' ').map((variable) => variable.split('=') as [string, string]));
  return { bundle, version, nodeOptions: options.split(' '), env };
}

/** The version of a checkout is its commit, or the name of its folder if it has no history. */
export function baselineSpec(workDir: string, checkout: string): ServerSpec {
  const spec = quorateSpec(join(workDir, 'baseline'), checkout);
  const version = hasSources(checkout) ? sourceCommit(checkout) || basename(checkout) : spec.version;
  return { ...spec, contender: 'baseline', version };
}

/** Sets the CPU affinity, so that the server also sizes its thread pools for one core. */
export function onOneCore(spec: ServerSpec): ServerSpec {
  const core = /^Cpus_allowed_list:.*?(\d+)$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1];
  if (core === undefined) throw new Error('/proc/self/status has no Cpus_allowed_list');
  return { ...spec, file: 'taskset', args: (probe) => ['--cpu-list', core, spec.file, ...spec.args(probe)] };
}

/** The commit of the checkout, with a + when files of the server were changed since; empty when there is no checkout. */
export function sourceCommit(checkout = ROOT): string {
  // Git would report the commit of a repository further up.
  if (!existsSync(join(checkout, '.git'))) return '';
  const git = (...args: readonly string[]): string =>
    spawnSync('git', args, { cwd: checkout, encoding: 'utf8' }).stdout ?? '';
  const commit = git('rev-parse', '--short', 'HEAD').trim();
  const changed = git('status', '--porcelain', '--', 'src', 'package-lock.json') !== '';
  return commit === '' ? '' : `${commit}${changed ? '+' : ''}`;
}

/** The etcd binary that the tests use. It is downloaded if missing. */
export function etcdSpec(): ServerSpec {
  if (etcdBinDir() === undefined) run('bash', [join(ROOT, 'scripts/fetch-etcd.sh')]);
  const file = etcdToolPath('etcd');
  const { stdout } = spawnSync(file, ['--version'], { encoding: 'utf8' });
  const version = /etcd Version: (\S+)/.exec(stdout)?.[1];
  if (version === undefined) throw new Error(`${file} did not print its version`);
  return { contender: 'etcd', kind: 'etcd', version, file, args: () => [], env: {}, tool: [etcdToolPath('etcdutl')] };
}

function run(command: string, args: readonly string[]): void {
  const { status, error } = spawnSync(command, args, { cwd: ROOT, stdio: ['ignore', 2, 2] });
  if (error !== undefined || status !== 0) {
    throw new Error(`${command} ${args.join(' ')} failed: ${error?.message ?? `status ${status}`}`);
  }
}
