/**
 * `npm run release [-- [--kubeadm] <processor> ...]`: an archive for each processor, x64 and arm64 if none is named, in dist/. It holds the program,
 * Node and LMDB: unpacked anywhere, `./quorate` runs, with nothing else installed. dist/SHA256SUMS lists the archives of this run.
 *
 * With --kubeadm, a second archive for each processor also holds the Dockerfile's kubeadm image. That needs Docker and the base
 * images' registries, and an emulator for the other processor.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempDisposableSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { LOCKED } from './build/sbom.ts';
import { imageFileIn, writeArchiveFolder } from './release/archive-folder.ts';
import { nodeIn, REPO } from './release/program-files.ts';

const PROCESSORS = ['x64', 'arm64'];
const CHECKSUMS = join(REPO, 'dist/SHA256SUMS');

const { version, optionalDependencies } = JSON.parse(readFileSync(join(REPO, 'package.json'), 'utf8')) as {
  version: string;
  optionalDependencies: object;
};
const hasKubeadm = process.argv.includes('--kubeadm');
const wanted = process.argv.slice(2).filter((word) => word !== '--kubeadm');
const unknown = wanted.find((arch) => !PROCESSORS.includes(arch));
if (unknown !== undefined) throw new Error(`${unknown}: there are ${PROCESSORS.join(' and ')}`);

run(process.execPath, [join(REPO, 'scripts/gen-version.ts'), '--check'], REPO);
// A failed run must not leave the checksums of archives that it has replaced.
rmSync(CHECKSUMS, { force: true });
using temporary = mkdtempDisposableSync(join(tmpdir(), 'quorate-release-'));
const work = temporary.path;
// The code cache must come from the Node that the archive contains.
run(nodeIn(installFor(process.arch), process.arch), [join(REPO, 'scripts/build.ts'), '--reproducible'], REPO);
const archives = (wanted.length > 0 ? wanted : PROCESSORS).flatMap(makeArchives);
writeFileSync(CHECKSUMS, archives.map(checksumLine).join(''));

/** Returns their paths. */
function makeArchives(arch: string): string[] {
  const name = `quorate-${version}-linux-${arch}`;
  writeArchiveFolder(join(work, name), installFor(arch), arch);
  const plain = pack(name, name);
  if (!hasKubeadm) return [plain];
  // --pull keeps out the substitutes that the tests store under the base images' names.
  const options = ['--pull', '--target=kubeadm', `--platform=linux/${arch === 'x64' ? 'amd64' : arch}`];
  run('bash', ['scripts/docker/build-image.sh', RELEASE_IMAGE, ...options], REPO);
  run('docker', ['save', '--output', imageFileIn(join(work, name)), RELEASE_IMAGE], REPO);
  return [plain, pack(name, `${name}-kubeadm`)];
}

/** Archives the folder `name`, and returns the archive's path. */
function pack(name: string, archiveName: string): string {
  const archive = join(REPO, 'dist', `${archiveName}.tar.gz`);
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

/** Installs the add-ons and Node for any architecture, once. npm checks each against its hash in the lock file. */
function installFor(arch: string): string {
  const dir = join(work, `packages-${arch}`);
  if (existsSync(dir)) return dir;
  mkdirSync(dir);
  const names = [...Object.keys(optionalDependencies), `node-linux-${arch}`];
  const dependencies: Record<string, string> = {};
  const locked: Record<string, object> = { '': { dependencies } };
  for (const name of names.filter((each) => each.includes(`-linux-${arch}`) && !each.endsWith('-musl'))) {
    const entry = LOCKED[`node_modules/${name}`];
    if (entry?.integrity === undefined) throw new Error(`no lock file has a hash of ${name}`);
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
