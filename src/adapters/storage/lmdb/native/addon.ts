/**
 * Loads the native part of the lmdb package, and nothing else of it: its JavaScript, which only tests use, takes 50 ms to load and needs
 * packages with install scripts.
 */
import { requireAddon, SYSTEM } from '../../require-addon.ts';

/** These functions must be called once, or the process crashes with a segmentation fault. */
interface Prepared {
  getEnvsPointer(): number;
  enableThreadSafeCalls(): void;
}

export function loadAddon(): unknown {
  const addon = requireAddon('LMDB', {
    glibc: `@lmdb/lmdb-${SYSTEM}/node.napi.glibc.node`,
    musl: `@lmdb/lmdb-${SYSTEM}/node.napi.musl.node`,
    other: `@lmdb/lmdb-${SYSTEM}/node.napi.node`,
  }) as Prepared;
  addon.getEnvsPointer();
  addon.enableThreadSafeCalls();
  return addon;
}
