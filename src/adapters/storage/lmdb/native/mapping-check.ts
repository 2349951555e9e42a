/**
 * Detects a file system without shared mappings, on which the add-on dies with a signal (ADR 2). Node cannot map a file,
 * so a child process opens the database first. That takes a start of Node, so only the suspect file systems get it.
 */
import { statfsSync, statSync } from 'node:fs';
import { addonPath } from './addon.ts';
import type { NativeEnvOptions } from './native.ts';

/** By Linux's magic number. */
const SUSPECTS: ReadonlyMap<number, string> = new Map([
  [0x65735546, 'FUSE or virtiofs'],
  [0x01021997, '9p'],
  [0x786f4256, 'a VirtualBox shared folder'],
  [0xbacbacbc, 'a VMware shared folder'],
  [0x7c7c6673, 'a Parallels shared folder'],
  [0x72b6, 'JFFS2'],
]);
const TIMEOUT_MS = 30_000;
const OPEN = `const [path, options, flags] = JSON.parse(process.argv[1]);
const addon = require(path);
addon.getEnvsPointer();
addon.enableThreadSafeCalls();
const env = new addon.Env();
env.open({ ...options, keyBytes: Buffer.alloc(4096) }, flags, 0);
env.close();`;

const checkedDevices = new Set<number>();

/** Throws if opening the file would crash this process, which must not have it open in LMDB. */
export function checkMapping(options: NativeEnvOptions, flags: number): void {
  const kind = suspectKind(options.path);
  if (kind === undefined) return;
  const { dev } = statSync(options.path);
  if (checkedDevices.has(dev)) return;
  const { NODE_OPTIONS: _ours, ...env } = process.env;
  const args = [
    '--disable-sigusr1',
    '--eval',
    OPEN,
    JSON.stringify([addonPath(), { ...options, keyBytes: undefined }, flags]),
  ];
  const { spawnSync } = process.getBuiltinModule('node:child_process');
  const { signal } = spawnSync(process.execPath, args, { env, stdio: 'ignore', timeout: TIMEOUT_MS });
  // Any other end, such as a lack of memory, proves nothing.
  if (signal === 'SIGSEGV' || signal === 'SIGABRT') {
    throw new Error(
      `LMDB cannot map it. Its file system (${kind}) may not support shared mappings: ` +
        'move the data directory to a local disk or a named volume',
    );
  }
  checkedDevices.add(dev);
}

function suspectKind(path: string): string | undefined {
  try {
    return SUSPECTS.get(statfsSync(path).type);
  } catch {
    // Some file systems do not implement statfs.
    return undefined;
  }
}
