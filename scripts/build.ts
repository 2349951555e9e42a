/**
 * Bundles the server into dist, or beside --outfile=<path>. All output files share that file's prefix. LMDB must be
 * resolvable from their directory. docs/internals/adr/0006-start.md explains the layout:
 *
 * - quorate.bin: the command, a shell script; with another extension or none, yarn would run it with Node
 * - quorate.mjs: Node's entry point (src/entry/launch.ts), which loads the program
 * - quorate.library.cjs: the target of `import 'quorate'`, with its types; it also loads the program
 * - quorate.program-<hash>.js: all of src, with V8's code cache
 * - quorate.<group>-<hash>.cjs: rarely needed packages, loaded on demand
 * - quorate.<worker>-<hash>.js: the entry points of worker threads; src/adapters/platform/bundle-parts.ts loads these and the packages
 * - quorate.file-lock.<machine>.node: the native addon for file locks (src/adapters/platform/file-lock.ts)
 * - <script>.map: the source map of each script with a hash in its name (src/adapters/platform/source-stack.ts)
 * - quorate.cdx.json, quorate.licences.txt: the SBOM, and the licences of its components
 *
 * With --reproducible, the code cache is smaller, and the same in every build.
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { basename, dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { build, type BuildOptions } from 'esbuild';
import { REAL_TIMERS } from '#adapters/platform/real-timers.ts';
import { licencesOf, packageDirs } from './build/licences.ts';
import { launcherScript } from './build/launcher.ts';
import { builtInModules, latePackages, packageGroups } from './build/plugins.ts';
import { packageComponents, writeSbom } from './build/sbom.ts';
import { embeddedUiAssets, UI_PACKAGES } from './ui-assets.ts';
import nodeEnvironment from './node-environment.json' with { type: 'json' };
import nodeOptions from './node-options.json' with { type: 'json' };

/** The entry points of worker threads. */
const WORKERS = [
  'adapters/platform/bcrypt-worker.ts',
  'member/migrate/import-worker.ts',
  'adapters/workers/reader-worker.ts',
  'adapters/workers/storage-worker.ts',
  'adapters/workers/archive-worker.ts',
  'adapters/workers/verify-worker.ts',
  'adapters/workers/copy-worker.ts',
  'adapters/workers/folder-worker.ts',
];

const root = join(import.meta.dirname, '..');
const { values } = parseArgs({ options: { outfile: { type: 'string' }, reproducible: { type: 'boolean' } } });

const outfile = resolve(values.outfile ?? join(root, 'dist', 'quorate.mjs'));
const outdir = dirname(outfile);
const name = basename(outfile, '.mjs');
const source = (path: string): string => join(root, 'src', path);

const shared = {
  absWorkingDir: root,
  bundle: true,
  write: false,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  charset: 'ascii',
  minifyWhitespace: true,
  minifySyntax: true,
  legalComments: 'none',
  logLevel: 'warning',
} as const satisfies BuildOptions;

/** All input files of the bundle. The dashboard is built separately, and the file-lock addon is copied. */
const inputs = new Set([...UI_PACKAGES, 'fs-native-extensions'].map((each) => `node_modules/${each}/package.json`));

mkdirSync(outdir, { recursive: true });
removeOld();
/** The file of each part that is loaded on demand, by the part's name. */
const partFiles: Record<string, string> = {};
for (const group of packageGroups(root)) {
  partFiles[group.name] = await writePart(group.name, 'cjs', { ...group.options, minifyIdentifiers: true });
}
for (const worker of WORKERS) {
  const part = basename(worker, '.ts');
  partFiles[part] = await writePart(part, 'js', {
    entryPoints: [source(worker)],
    plugins: [builtInModules, latePackages(root)],
    define: { 'import.meta.url': 'quorateUrl' },
    // The form in which src/adapters/platform/bundle-parts.ts calls it.
    banner: { js: "(async function(require,quorateUrl,quorateParts){'use strict';" },
    footer: { js: '})' },
  });
}
const program = await writePart('program', 'js', {
  entryPoints: [source('entry/program.ts')],
  plugins: [embeddedUiAssets, builtInModules, latePackages(root)],
  define: { 'import.meta.url': 'quorateUrl', PART_FILES: JSON.stringify(partFiles) },
  // The form in which src/entry/load-program.ts calls it.
  banner: {
    js: `(async function(require,quorateUrl,quorateProgram,quorateTimers){const quorateParts={},{${Object.keys(REAL_TIMERS).join()}}=quorateTimers;`,
  },
  footer: { js: '})' },
});
const assignments = Object.entries(nodeEnvironment).map(([variable, value]) => `${variable}=${value}`);
const launcher = await bundled({
  entryPoints: [source('entry/launch.ts')],
  define: { PROGRAM_FILE: JSON.stringify(program) },
  banner: { js: `#!/usr/bin/env -S ${[...assignments, 'node', ...nodeOptions].join(' ')}` },
});
writeFileSync(outfile, launcher.text, { mode: 0o755 });
copyFileLocks();
const library = await bundled({
  entryPoints: [source('entry/package.ts')],
  format: 'cjs',
  define: {
    PROGRAM_FILE: JSON.stringify(program),
    BUNDLE_FILE: JSON.stringify(`./${basename(outfile)}`),
    'import.meta.url': 'quorateUrl',
  },
  banner: { js: "const quorateUrl = require('node:url').pathToFileURL(__filename).href;" },
});
writeFileSync(join(outdir, `${name}.library.cjs`), library.text);
copyFileSync(source('entry/public-api.ts'), join(outdir, `${name}.library.d.cts`));
writeFileSync(join(outdir, `${name}.licences.txt`), licencesOf(root, packageDirs(inputs)));
writeSbom(join(outdir, `${name}.cdx.json`), packageComponents(packageDirs(inputs)));
writeFileSync(join(outdir, `${name}.bin`), launcherScript('node', `$dir/${basename(outfile)}`), { mode: 0o755 });
keepCode();

/** Returns the file's name, which changes with its content. */
async function writePart(part: string, ending: string, options: BuildOptions): Promise<string> {
  // The map's paths are relative to `outfile`, which is never written.
  const mapped = { sourcemap: 'external', sourcesContent: false, outfile: join(root, 'part.js') } as const;
  const { text, map } = await bundled({ ...options, ...mapped });
  const hash = createHash('sha256').update(text).digest('hex').slice(0, 8);
  const file = `${name}.${part}-${hash}.${ending}`;
  writeFileSync(join(outdir, file), text);
  writeFileSync(join(outdir, `${file}.map`), map);
  return file;
}

async function bundled(options: BuildOptions): Promise<{ readonly text: string; readonly map: string }> {
  const { outputFiles, metafile } = await build({ ...shared, ...options, write: false, metafile: true });
  for (const input of Object.keys(metafile.inputs)) inputs.add(input);
  const output = (isMap: boolean): string =>
    outputFiles.find(({ path }) => path.endsWith('.map') === isMap)?.text ?? '';
  return { text: output(false), map: output(true) };
}

function keepCode(): void {
  const script = join(import.meta.dirname, 'build', 'keep-code.ts');
  const command = [script, outfile, program];
  // The cache holds hashes of strings, which depend on the seed. V8 computes them again when it loads the cache.
  // It also marks the functions that a background thread is compiling, which --predictable prevents.
  const isReproducible = values.reproducible === true;
  const args = isReproducible ? ['--random-seed=1', '--predictable', ...command, 'load-only'] : command;
  // The IDs in the cache count the modules that Node has loaded. Those depend on variables and on the type of stderr.
  const { TMPDIR, LD_LIBRARY_PATH } = process.env;
  const { status, stderr, error } = spawnSync(process.execPath, [...nodeOptions, ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...(isReproducible ? { TMPDIR, LD_LIBRARY_PATH } : process.env), ...nodeEnvironment },
  });
  if (error !== undefined) throw error;
  process.stderr.write(stderr);
  if (status !== 0) throw new Error(`the bundle does not serve: ${script} ended with status ${status}`);
}

/** Copies the native file-lock addon for each platform. */
function copyFileLocks(): void {
  const prebuilds = join(root, 'node_modules/fs-native-extensions/prebuilds');
  for (const machine of ['linux-x64', 'linux-arm64', 'darwin-x64', 'darwin-arm64']) {
    const file = `${name}.file-lock.${machine}.node`;
    copyFileSync(join(prebuilds, machine, 'fs-native-extensions.node'), join(outdir, file));
  }
}

/** Removes outdated files, whose names contain a hash of their content. */
function removeOld(): void {
  for (const file of readdirSync(outdir)) if (file.startsWith(`${name}.`)) rmSync(join(outdir, file));
}
