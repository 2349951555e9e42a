/**
 * Prepares what `npm start` and `npm test` need: the locked dependencies and the bundle. It prints each step, and skips
 * those that are up to date. It is plain JavaScript, so that a Node that is too old still reaches the check of its version.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import inspector from 'node:inspector';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import nodeEnvironment from './node-environment.json' with { type: 'json' };
import nodeOptions from './node-options.json' with { type: 'json' };

export const root = dirname(dirname(fileURLToPath(import.meta.url)));
export const bundle = join(root, 'dist', 'quorate.mjs');
/** The server's command line and environment; see docs/internals/adr/0004-garbage.md. */
export const serverCommand = [process.execPath, ...nodeOptions, bundle];
export const serverEnvironment = { ...nodeEnvironment, ...process.env };

const oldestNode = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).engines.node.replace('>=', '');
if (process.versions.node.localeCompare(oldestNode, 'en', { numeric: true }) < 0) {
  say(`needs Node ${oldestNode} or newer; this is ${process.version}`);
  process.exit(1);
}

/**
 * For the scripts that stay the parent of a server, and so get the signals that are meant for it. By default SIGUSR1 opens Node's
 * debugger. With --disable-sigusr1, an old Node would fail before the check of its version.
 */
export function ignoreDebugSignal() {
  process.on('SIGUSR1', () => {});
  // The signal may have come while Node was starting.
  if (inspector.url() !== undefined) inspector.close();
}

/** One line of progress on stderr: stdout belongs to the program. */
export function say(text) {
  process.stderr.write(`quorate: ${text}\n`);
}

function run(what, command, args) {
  const started = Date.now();
  say(`${what} …`);
  // Set-up output goes to stderr too.
  const { status, error } = spawnSync(command, args, { cwd: root, stdio: ['ignore', 2, 2] });
  if (error !== undefined || status !== 0) {
    say(`${what} failed: ${error?.message ?? `${command} ended with status ${status}`}`);
    process.exit(1);
  }
  say(`${what}: done in ${((Date.now() - started) / 1000).toFixed(1)} s`);
}

function digest(paths) {
  const hash = createHash('sha256');
  for (const path of paths) hash.update(path).update(readFileSync(path));
  return hash.digest('hex');
}

function filesBelow(dir) {
  return readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

/** Runs `work` unless the stamp at `path` says that it was done for the same inputs and `result` is still there. */
function onceFor(path, inputs, result, work) {
  const wanted = digest(inputs);
  if (existsSync(path) && existsSync(result) && readFileSync(path, 'utf8') === wanted) return;
  work();
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, wanted);
}

export function ensureDependencies() {
  const modules = join(root, 'node_modules');
  onceFor(join(modules, '.quorate-lock'), [join(root, 'package-lock.json')], join(modules, 'esbuild'), () => {
    // Updating an existing node_modules is much faster than a clean install.
    const how = existsSync(modules) ? ['install', '--no-save'] : ['ci'];
    // No package needs its install scripts, because the native modules are prebuilt.
    run('installing dependencies', 'npm', [...how, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']);
  });
}

export function ensureGenerated() {
  onceFor(
    join(root, 'node_modules', '.quorate-gen'),
    filesBelow(join(root, 'proto')),
    join(root, 'src', 'core', 'gen'),
    () => {
      run('checking the generated codecs', process.execPath, [join(root, 'scripts', 'gen-proto.ts'), '--check']);
    },
  );
}

export function ensureBundle() {
  const inputs = [
    ...filesBelow(join(root, 'src')),
    ...filesBelow(join(root, 'scripts', 'build')),
    ...['build.ts', 'ui-assets.ts', 'node-options.json', 'node-environment.json'].map((file) =>
      join(root, 'scripts', file),
    ),
    join(root, 'package-lock.json'),
  ];
  onceFor(join(root, 'dist', '.stamp'), inputs, bundle, () => {
    run('building', process.execPath, [join(root, 'scripts', 'build.ts')]);
  });
}
