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
import { addNode, ARCHIVE_DOCUMENTS, copyProgram, REPO } from './release/program-files.ts';

const PROCESSORS = ['x64', 'arm64'];
const CHECKSUMS = join(REPO, 'dist/SHA256SUMS');

interface LockFile {
  readonly packages: Readonly<Record<string, { readonly version: string; readonly integrity?: string }>>;
}

const { version, optionalDependencies } = JSON.parse(readFileSync(join(REPO, 'package.json'), 'utf8')) as {
  version: string;
  optionalDependencies: object;
};
const wanted = process.argv.slice(2);
const unknown = wanted.find((arch) => !PROCESSORS.includes(arch));
if (unknown !== undefined) throw new Error(`${unknown}: there are ${PROCESSORS.join(' and ')}`);

run(process.execPath, [join(REPO, 'scripts/gen-version.ts'), '--check'], REPO);
run(process.execPath, [join(REPO, 'scripts/build.ts'), '--reproducible'], REPO);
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
  copyProgram(lib, packages, arch);
  addNode(lib, join(lib, 'node'), { packages, arch });
  for (const path of ARCHIVE_DOCUMENTS) cpSync(join(REPO, path), join(dir, path), { recursive: true });
  writeFileSync(join(dir, 'quorate'), launcherScript('"$dir/lib/node"', '$dir/lib/quorate.mjs'), { mode: 0o755 });
  const archive = join(REPO, 'dist', `${name}.tar.gz`);
  // Nothing of the builder's user, umask or clock enters the archive.
  const neutral = ['--owner=0', '--group=0', '--numeric-owner', '--mode=a=rX,u+w,a-s', `--mtime=@${sourceDate()}`];
  run('tar', [...neutral, '--format=gnu', '--sort=name', '-czf', archive, name], work);
  process.stdout.write(`${archive}\n`);
  return archive;
}

/** The format of `sha256sum`. The name has no folder, so the check works wherever the files are copied. */
function checksumLine(path: string): string {
  return `${createHash('sha256').update(readFileSync(path)).digest('hex')}  ${basename(path)}\n`;
}

/** Installs the add-ons and Node for any architecture. npm checks each against its hash in the lock file. */
function installFor(arch: string): string {
  const dir = join(work, `packages-${arch}`);
  mkdirSync(dir);
  const { packages } = JSON.parse(readFileSync(join(REPO, 'package-lock.json'), 'utf8')) as LockFile;
  const names = [...Object.keys(optionalDependencies), `node-linux-${arch}`];
  const dependencies: Record<string, string> = {};
  const locked: Record<string, object> = { '': { dependencies } };
  for (const name of names.filter((each) => each.includes(`-linux-${arch}`))) {
    const entry = packages[`node_modules/${name}`];
    if (entry?.integrity === undefined) throw new Error(`package-lock.json has no hash of ${name}`);
    // Here it is not optional, because npm omits an optional package with a wrong hash in silence.
    dependencies[name] = entry.version;
    locked[`node_modules/${name}`] = { version: entry.version, integrity: entry.integrity };
  }
  writeFileSync(join(dir, 'package.json'), JSON.stringify({ dependencies }));
  writeFileSync(join(dir, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages: locked }));
  run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'], dir);
  return dir;
}

/** The time of the archive's files, in seconds: SOURCE_DATE_EPOCH, or that of the commit, or 0 without git. */
function sourceDate(): number {
  const commit = spawnSync('git', ['log', '-1', '--format=%ct'], { cwd: REPO, encoding: 'utf8' });
  const text = process.env['SOURCE_DATE_EPOCH'] ?? (commit.status === 0 ? commit.stdout.trim() : '0');
  if (!/^\d+$/.test(text)) throw new Error(`SOURCE_DATE_EPOCH=${text}: must be a number of seconds`);
  return Number(text);
}

function run(command: string, args: readonly string[], cwd: string): void {
  const { status, error } = spawnSync(command, args, { cwd, stdio: ['ignore', 2, 2] });
  if (error !== undefined || status !== 0) {
    throw new Error(`${command} ${args.join(' ')} failed: ${error?.message ?? `status ${status}`}`);
  }
}
