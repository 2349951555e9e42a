/** Describes the files that the image and the archive take from Debian, so that scanners find their packages. */
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import type { Component } from '../build/sbom.ts';
import { copyFile } from '../release/program-files.ts';

const DPKG = '/var/lib/dpkg';
const OS_RELEASE = '/etc/os-release';
/** The copyright files refer to these texts. */
const COMMON_LICENCES = '/usr/share/common-licenses';

/** Copies the records and licences of the packages that own `files` into `rootFs`, and returns those packages. */
export function describePackages(files: readonly string[], rootFs: string): Component[] {
  if (!existsSync(join(DPKG, 'status'))) {
    console.warn(`this system has no ${DPKG}/status: the SBOM will omit its libraries`);
    return [];
  }
  const copy = (path: string): void => copyFile(realpathSync(path), join(rootFs, path));
  copy(OS_RELEASE);
  cpSync(COMMON_LICENCES, join(rootFs, COMMON_LICENCES), { recursive: true, verbatimSymlinks: true });
  // Where scanners look in an image without a package manager.
  const statusDir = join(rootFs, DPKG, 'status.d');
  mkdirSync(statusDir, { recursive: true });
  const { ID: system = 'debian', VERSION_ID: release = '' } = parseEnv(readFileSync(OS_RELEASE, 'utf8'));
  const packages = ownersOf(files).map((record): Component => {
    const [name, version] = [field(record, 'Package'), field(record, 'Version')];
    writeFileSync(join(statusDir, name), `${record.trim()}\n`);
    copy(`/usr/share/doc/${name}/copyright`);
    const id = [name, version].map(encodeURIComponent).join('@');
    const purl = `pkg:deb/${system}/${id}?arch=${field(record, 'Architecture')}&distro=${system}-${release}`;
    return { type: 'library', name, version, purl };
  });
  return [{ type: 'operating-system', name: system, version: release }, ...packages];
}

/** The status records of the packages that installed these files. */
function ownersOf(files: readonly string[]): string[] {
  // A package may list a file under /lib or /bin, which are links into /usr.
  const withoutUsr = (path: string): string => path.replace(/^\/usr\//, '/');
  const owners = new Map<string, string>();
  for (const record of readFileSync(join(DPKG, 'status'), 'utf8').split('\n\n')) {
    const stem = join(DPKG, 'info', field(record, 'Package'));
    const list = [`${stem}:${field(record, 'Architecture')}.list`, `${stem}.list`].find((path) => existsSync(path));
    if (list === undefined) continue;
    for (const path of readFileSync(list, 'utf8').split('\n')) owners.set(withoutUsr(path), record);
  }
  const records = files.map((file) => {
    const record = owners.get(withoutUsr(realpathSync(file)));
    if (record === undefined)
      throw new Error(`no Debian package owns ${file}, so the SBOM would omit it: install the file from Debian`);
    return record;
  });
  return [...new Set(records)];
}

function field(record: string, name: string): string {
  return new RegExp(`^${name}: (.*)$`, 'm').exec(record)?.[1] ?? '';
}
