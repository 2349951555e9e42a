/**
 * `npm run release [-- <processor> ...]`: an archive for each processor, x64 and arm64 if none is named, in dist/. It holds the program,
 * Node and LMDB: unpacked anywhere, `./quorate` runs, with nothing else installed. dist/SHA256SUMS lists the archives of this run.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { launcherScript } from './build/launcher.ts';
import { ARCHIVE_DOCUMENTS, copyFile, copyProgram, REPO } from './release/program-files.ts';

const PROCESSORS = ['x64', 'arm64'];
const CHECKSUMS = join(REPO, 'dist/SHA256SUMS');

const { version } = JSON.parse(readFileSync(join(REPO, 'package.json'), 'utf8')) as { version: string };
const wanted = process.argv.slice(2);
const unknown = wanted.find((arch) => !PROCESSORS.includes(arch));
if (unknown !== undefined) throw new Error(`${unknown}: there are ${PROCESSORS.join(' and ')}`);

run(process.execPath, [join(REPO, 'scripts/gen-version.ts'), '--check'], REPO);
run(process.execPath, [join(REPO, 'scripts/build.ts')], REPO);
// A failed run must not leave the checksums of archives that it has replaced.
rmSync(CHECKSUMS, { force: true });
const work = mkdtempSync(join(tmpdir(), 'quorate-release-'));
try {
  const archives = (wanted.length > 0 ? wanted : PROCESSORS).map(makeArchive);
  writeFileSync(CHECKSUMS, archives.map(checksumLine).join(''));
} finally {
  rmSync(work, { recursive: true, force: true });
}

/** Returns the archive's path. */
function makeArchive(arch: string): string {
  const name = `quorate-${version}-linux-${arch}`;
  const dir = join(work, name);
  const lib = join(dir, 'lib');
  const packages = installFor(arch);
  const node = join(packages, 'scripts/node/node_modules', `node-linux-${arch}`);
  copyProgram(lib, packages, arch);
  copyFile(join(node, 'bin/node'), join(lib, 'node'));
  copyFile(join(node, 'LICENSE'), join(lib, 'node.licence.txt'));
  for (const path of ARCHIVE_DOCUMENTS) cpSync(join(REPO, path), join(dir, path), { recursive: true });
  writeFileSync(join(dir, 'quorate'), launcherScript('"$dir/lib/node"', '$dir/lib/quorate.mjs'), { mode: 0o755 });
  const archive = join(REPO, 'dist', `${name}.tar.gz`);
  run('tar', ['--owner=0', '--group=0', '--numeric-owner', '--sort=name', '-czf', archive, name], work);
  process.stdout.write(`${archive}\n`);
  return archive;
}

/** The format of `sha256sum`. The name has no folder, so the check works wherever the files are copied. */
function checksumLine(path: string): string {
  return `${createHash('sha256').update(readFileSync(path)).digest('hex')}  ${basename(path)}\n`;
}

/** Installs the runtime packages from the lock file, and the pinned Node, for any architecture. */
function installFor(arch: string): string {
  const dir = join(work, `packages-${arch}`);
  const node = join(dir, 'scripts/node');
  mkdirSync(node, { recursive: true });
  for (const file of ['package.json', 'package-lock.json', 'scripts/node/package.json'])
    cpSync(join(REPO, file), join(dir, file));
  const system = [
    '--os=linux',
    `--cpu=${arch}`,
    '--libc=glibc',
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  ];
  run('npm', ['ci', '--omit=dev', ...system], dir);
  // Install independently of the enclosing project.
  run('npm', ['install', '--no-save', '--no-package-lock', '--prefix', node, ...system], node);
  return dir;
}

function run(command: string, args: readonly string[], cwd: string): void {
  const { status, error } = spawnSync(command, args, { cwd, stdio: ['ignore', 2, 2] });
  if (error !== undefined || status !== 0) {
    throw new Error(`${command} ${args.join(' ')} failed: ${error?.message ?? `status ${status}`}`);
  }
}
