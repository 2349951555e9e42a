/** What the drop-in target adds to the image's file system: a shell, and the paths of etcd's and Bitnami's images. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Enough for health checks, start scripts, backup jobs and `kubectl cp`. */
const PROGRAMS =
  'sh bash basename cat chmod chown cp cut date df dirname du echo grep head id ln ls mkdir mv rm sed seq sleep sort tail tar tee test timeout touch tr true uname wc';
/** Any user may create a data directory in these. A new named volume takes their mode. */
const DATA_PARENTS = ['var/lib/etcd', 'var/etcd', 'bitnami/etcd'];

/** The programs and their shared libraries. */
export function shellFiles(): string[] {
  const env = { LD_TRACE_LOADED_OBJECTS: '1' };
  return PROGRAMS.split(' ').flatMap((name) => {
    const path = `/usr/bin/${name}`;
    return [path, ...(execFileSync(path, { env, encoding: 'utf8' }).match(/(?<==> )\/\S+/g) ?? [])];
  });
}

export function addDropInPaths(rootFs: string): void {
  const folder = (path: string): string => {
    mkdirSync(join(rootFs, path), { recursive: true });
    return join(rootFs, path);
  };
  symlinkSync('usr/bin', join(rootFs, 'bin'));
  for (const path of DATA_PARENTS) chmodSync(folder(path), 0o1777);
  symlinkSync('../../../usr/local/bin', join(folder('opt/bitnami/etcd'), 'bin'));
  appendFileSync(join(rootFs, 'etc/passwd'), 'etcd:x:1001:0:etcd:/:/bin/sh\n');
  const scripts = join(import.meta.dirname, 'bitnami');
  for (const name of readdirSync(scripts)) {
    // A checkout on Windows may have changed the line ends and the mode.
    const text = readFileSync(join(scripts, name), 'utf8').replaceAll('\r\n', '\n');
    writeFileSync(join(folder('opt/bitnami/scripts/etcd'), name), text, { mode: 0o755 });
  }
}
