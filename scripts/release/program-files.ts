/** The runtime files that the archive and the image share: the bundle, and the packages outside it. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { type Component, nodeComponent, readSbom, writeSbom } from '../build/sbom.ts';

export const REPO = join(import.meta.dirname, '../..');

/** What an archive holds beside the program. The systemd unit refers to the README, and the manual to the others. */
export const ARCHIVE_DOCUMENTS: readonly string[] = [
  'LICENSE',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'README.md',
  'SECURITY.md',
  'docs',
  'deploy',
];

/** The files of a package that are never loaded. */
const NOT_LOADED = /\.(map|md|ts|cts|mts|gyp|c|h|cpp)$|\/(src|dependencies|bin)$|musl\.node$|abi\d+\.glibc\.node$/;

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

/** `packages`: a folder with node_modules for the system and processor that the files are for. */
export function copyProgram(target: string, packages = REPO, arch: string = process.arch): void {
  const dist = join(REPO, 'dist');
  for (const file of readdirSync(dist)) {
    if (file.startsWith('quorate.') && isFor(file, arch)) copyFile(join(dist, file), join(target, file));
  }
  const copied = new Set<string>();
  for (const name of dependenciesOf(REPO)) copyPackage(name, packages, { target, root: packages, copied });
}

/** The Node for that processor in `packages`, a folder with node_modules. */
export function nodeIn(packages: string, arch: string): string {
  return join(packages, `node_modules/node-linux-${arch}/bin/node`);
}

/** Adds Node's licence beside the program in `target`, and makes the SBOM list what is there, Node and the `others`. */
export function describeNode(target: string, packages: string, arch: string, others: readonly Component[]): void {
  const name = `node-linux-${arch}`;
  copyFile(join(packages, 'node_modules', name, 'LICENSE'), join(target, 'node.licence.txt'));
  const sbom = join(target, 'quorate.cdx.json');
  const present = readSbom(sbom).flatMap(({ scope, ...component }) =>
    scope === undefined || existsSync(join(target, 'node_modules', component.name)) ? [component] : [],
  );
  writeSbom(sbom, [...present, nodeComponent(name), ...others]);
}

/** The archive and the image are for Linux only. The shell script and the library belong to the npm package. */
function isFor(file: string, arch: string): boolean {
  if (file.endsWith('.cache')) return file.endsWith(`-${arch}.cache`);
  if (file.endsWith('.node')) return file.endsWith(`.linux-${arch}.node`);
  return !file.endsWith('.bin') && !file.includes('.library.');
}

/** Copies the package as resolved from `from`, with its dependencies and its installed optional dependencies. */
function copyPackage(
  name: string,
  from: string,
  to: { readonly target: string; readonly root: string; readonly copied: Set<string> },
): void {
  const places = createRequire(join(from, 'package.json')).resolve.paths(name) ?? [];
  const dir = places
    .map((place) => join(place, name))
    .find((path) => path.startsWith(to.root) && existsSync(join(path, 'package.json')));
  if (dir === undefined || to.copied.has(dir)) return;
  to.copied.add(dir);
  cpSync(dir, join(to.target, dir.slice(dir.indexOf('node_modules'))), {
    recursive: true,
    filter: (path) => !NOT_LOADED.test(path) && !(path !== dir && basename(path) === 'node_modules'),
  });
  for (const dependency of dependenciesOf(dir)) copyPackage(dependency, dir, to);
}

function dependenciesOf(dir: string): string[] {
  const manifest = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8')) as Manifest;
  return Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies });
}

export function copyFile(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true });
  cpSync(from, to);
}
