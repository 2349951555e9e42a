/**
 * The CycloneDX bill of materials. The build writes that of the npm package, and the archive and the image adapt it.
 * It has no timestamp and no serial number, so that builds are reproducible.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Component {
  readonly type: 'application' | 'library' | 'operating-system';
  readonly name: string;
  readonly version: string;
  readonly purl?: string;
  readonly cpe?: string;
  /** Marks an add-on, which only a matching system installs. */
  readonly scope?: 'optional';
  readonly licenses?: readonly [{ readonly expression: string }];
  /** Of the npm package's tarball. */
  readonly hashes?: readonly [{ readonly alg: 'SHA-512'; readonly content: string }];
}

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

type Locked = Pick<Manifest, 'version' | 'license'> & { readonly integrity?: string };

const ROOT = join(import.meta.dirname, '../..');
const readJson = (...path: string[]): unknown => JSON.parse(readFileSync(join(ROOT, ...path), 'utf8'));
const OWN = readJson('package.json') as Manifest;
const lockedIn = (dir: string): Record<string, Locked> =>
  (readJson(dir, 'package-lock.json') as { packages: Record<string, Locked> }).packages;
/** The dependencies, and the Node of the archives and the images, by their paths in node_modules. */
export const LOCKED = { ...lockedIn('.'), ...lockedIn('scripts/node') };

/** `dirs`: the folders of the bundled packages, relative to the repository. */
export function packageComponents(dirs: readonly string[]): Component[] {
  const addons = Object.entries(OWN.optionalDependencies ?? {});
  return [
    ...dirs.map((dir) => npmComponent(readJson(dir, 'package.json') as Manifest)),
    ...addons.map(([name, version]): Component => ({ ...npmComponent({ name, version }), scope: 'optional' })),
    linkedLibrary('lmdb', 'OLDAP-2.8', 'lmdb/libraries/liblmdb/lmdb.h'),
    linkedLibrary('lz4', 'BSD-2-Clause', 'lz4/lib/lz4.h'),
  ];
}

/** Node, as the npm package of this name supplies it. Scanners find its advisories by the CPE. */
export function nodeComponent(name: string): Component {
  const version = LOCKED[`node_modules/${name}`]?.version;
  if (version === undefined) throw new Error(`scripts/node/package-lock.json lacks ${name}`);
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`;
  return { ...npmComponent({ name, version }), type: 'application', name: 'node', cpe };
}

export function writeSbom(path: string, components: readonly Component[]): void {
  // npm may install one version of a package in several folders.
  const unique = new Map(components.map((each) => [each.purl ?? each.name, each]));
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: { type: 'application', name: OWN.name, version: OWN.version, ...licensed(OWN.license) } },
    components: [...unique.keys()].sort().map((ref) => ({ 'bom-ref': ref, ...unique.get(ref) })),
  };
  writeFileSync(path, `${JSON.stringify(sbom, null, 2)}\n`);
}

export function readSbom(path: string): Component[] {
  return (JSON.parse(readFileSync(path, 'utf8')) as { components: Component[] }).components;
}

function npmComponent({ name, version, license }: Manifest): Component {
  const locked = Object.entries(LOCKED).find(
    ([dir, entry]) => dir.endsWith(`node_modules/${name}`) && entry.version === version,
  )?.[1];
  const digest = /sha512-(\S+)/.exec(locked?.integrity ?? '')?.[1];
  return {
    type: 'library',
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    ...licensed(license ?? locked?.license),
    ...(digest !== undefined && {
      hashes: [{ alg: 'SHA-512', content: Buffer.from(digest, 'base64').toString('hex') }],
    }),
  };
}

/** A C library in LMDB's add-on. The package `lmdb` of the same version holds its source. */
function linkedLibrary(name: string, licence: string, header: string): Component {
  const text = readFileSync(join(ROOT, 'node_modules/lmdb/dependencies', header), 'utf8');
  const numbers = [...text.matchAll(/^#define \w+_VERSION_(?:MAJOR|MINOR|PATCH|RELEASE)\s+(\d+)/gm)];
  if (numbers.length !== 3) throw new Error(`${header} defines no version`);
  const version = numbers.map(([, number]) => number).join('.');
  return { type: 'library', name, version, purl: `pkg:generic/${name}@${version}`, ...licensed(licence) };
}

function licensed(expression: string | undefined): Pick<Component, 'licenses'> {
  return expression === undefined ? {} : { licenses: [{ expression }] };
}
