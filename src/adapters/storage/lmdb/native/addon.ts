/**
 * Loads the native part of the lmdb package, and nothing else of it: its JavaScript, which only tests use, takes 50 ms to load and needs
 * packages with install scripts. Each system has a package of its own, an optional dependency, with a ready-made file.
 */
import { createRequire } from 'node:module';
import { UNSUPPORTED_SYSTEM } from '#core/base/unsupported-system.ts';

/** What the add-on is linked against. Node itself runs on 2.28. */
export const GLIBC_MIN = '2.34';

/** These functions must be called once, or the process crashes with a segmentation fault. */
interface Prepared {
  getEnvsPointer(): number;
  enableThreadSafeCalls(): void;
}

export function loadAddon(): unknown {
  const addon = requireAddon() as Prepared;
  addon.getEnvsPointer();
  addon.enableThreadSafeCalls();
  return addon;
}

function requireAddon(): unknown {
  const require = createRequire(import.meta.url);
  const system = `${process.platform}-${process.arch}`;
  // Linux has two files, one for each C library, and only the right one can be loaded; other systems have one.
  const files = process.platform === 'linux' ? ['node.napi.glibc.node', 'node.napi.musl.node'] : ['node.napi.node'];
  const reasons: string[] = [];
  for (const file of files) {
    try {
      return require(`@lmdb/lmdb-${system}/${file}`);
    } catch (error) {
      reasons.push(String(error).split('\n', 1)[0] ?? '');
    }
  }
  const outdated = reasons.join().match(/version `(?:GLIBC|GLIBCXX|CXXABI)_[\d.]+' not found/)?.[0];
  const message =
    outdated === undefined
      ? `LMDB cannot be loaded on ${system}: were optional dependencies left out of the installation? (${reasons.join('; ')})`
      : `LMDB needs glibc ${GLIBC_MIN} or newer (${outdated}): use RHEL 9, Debian 12, Ubuntu 22.04 or later, or quorate's container image`;
  throw Object.assign(new Error(message), { code: UNSUPPORTED_SYSTEM });
}
