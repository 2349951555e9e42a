/** The archives in which the fixtures are stored. */
import { execFileSync } from 'node:child_process';

/** Needs GNU tar, which stores the zeros of a preallocated WAL segment as a hole. */
export function pack(archive: string, dir: string, ...names: readonly string[]): void {
  const options = ['--sparse', '--hole-detection=raw', '--numeric-owner', '--exclude=*.tmp', '--exclude=*-lock'];
  execFileSync('tar', ['-C', dir, ...options, '-czf', archive, ...names]);
}

export function unpack(archive: string, dir: string): void {
  execFileSync('tar', ['-C', dir, '-xzf', archive]);
}
