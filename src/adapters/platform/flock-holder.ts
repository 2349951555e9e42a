/**
 * Finds the holder of an flock, such as etcd's lock on its database. Works only on Linux, for processes visible to this
 * one.
 */
import { readFileSync, statSync } from 'node:fs';

/** The process ID of a holder of an flock on the file; undefined if there is none or it cannot be determined. */
export function flockHolder(path: string): number | undefined {
  let locks: string;
  let file: { dev: number; ino: number };
  try {
    file = statSync(path);
    locks = readFileSync('/proc/locks', 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error) return undefined;
    throw error;
  }
  // A line: `12: FLOCK  ADVISORY  WRITE 3816 fe:00:9978027 0 EOF`.
  const inode = `${hex2(deviceMajor(file.dev))}:${hex2(deviceMinor(file.dev))}:${file.ino}`;
  for (const line of locks.split('\n')) {
    const [, kind, , , pid, where] = line.trim().split(/\s+/);
    if (kind === 'FLOCK' && where === inode) return Number(pid);
  }
  return undefined;
}

/** How Linux packs a device number: 12 bits of the major and 20 of the minor number, in three parts. */
function deviceMajor(dev: number): number {
  return Math.floor(dev / 0x100) & 0xfff;
}

function deviceMinor(dev: number): number {
  return (dev & 0xff) | ((Math.floor(dev / 0x1000) & 0xfff00) >>> 0);
}

function hex2(value: number): string {
  return value.toString(16).padStart(2, '0');
}
