/** Loads a native add-on. Each system has its own package with a prebuilt file, which is an optional dependency. */
import { createRequire } from 'node:module';
import { UNSUPPORTED_SYSTEM } from '#core/base/unsupported-system.ts';

/** What LMDB's add-on is linked against. Node itself runs on 2.28. */
export const GLIBC_MIN = '2.34';
export const SYSTEM = `${process.platform}-${process.arch}`;

interface AddonFiles {
  readonly glibc: string;
  readonly musl: string;
  /** For every system but Linux. */
  readonly other: string;
}

/** On Linux, only the file for the machine's C library can be loaded. */
export function requireAddon(name: string, { glibc, musl, other }: AddonFiles): unknown {
  const require = createRequire(import.meta.url);
  const reasons: string[] = [];
  for (const file of process.platform === 'linux' ? [glibc, musl] : [other]) {
    try {
      return require(file);
    } catch (error) {
      reasons.push(String(error).split('\n', 1)[0] ?? '');
    }
  }
  const outdated = reasons.join().match(/version `(?:GLIBC|GLIBCXX|CXXABI)_[\d.]+' not found/)?.[0];
  const message =
    outdated === undefined
      ? `${name} cannot be loaded on ${SYSTEM}: were optional dependencies left out of the installation? (${reasons.join('; ')})`
      : `${name} needs glibc ${GLIBC_MIN} or newer (${outdated}): use RHEL 9, Debian 12, Ubuntu 22.04 or later, or quorate's container image`;
  throw Object.assign(new Error(message), { code: UNSUPPORTED_SYSTEM });
}
