/** Node links to GCC's libatomic, which minimal systems lack. The archive therefore has the building machine's copy. */
import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import type { Component } from '../build/sbom.ts';
import { describePackages } from '../docker/debian-packages.ts';
import { copyFile } from './program-files.ts';

const LIBRARY = 'libatomic.so.1';

/** Copies the library for that processor into `dir`, with its licence. Returns its SBOM entries. */
export function addLibatomic(dir: string, arch: string): Component[] {
  const source = findLibatomic(arch);
  copyFile(realpathSync(source), join(dir, LIBRARY));
  return describePackages([source], dir).filter(({ type }) => type === 'library');
}

function findLibatomic(arch: string): string {
  const [triplet, debianArch] = arch === 'x64' ? ['x86_64-linux-gnu', 'amd64'] : ['aarch64-linux-gnu', arch];
  const isNative = arch === process.arch;
  const dirs = [`/usr/lib/${triplet}`, `/usr/${triplet}/lib`, ...(isNative ? ['/usr/lib64', '/usr/lib'] : [])];
  const path = dirs.map((dir) => join(dir, LIBRARY)).find((each) => existsSync(each));
  if (path !== undefined) return path;
  const name = isNative ? 'libatomic1' : `libatomic1-${debianArch}-cross`;
  throw new Error(`the ${arch} archive needs ${LIBRARY} in ${dirs.join(' or ')}: install Debian's package ${name}`);
}
