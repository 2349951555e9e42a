/** The archives in which the fixtures are stored. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

/** Rare states that releases before the oldest supported peer have left. The test that opens each one describes it. */
export const STATES: string = join(import.meta.dirname, 'states');

/** Needs GNU tar, which stores the zeros of a preallocated WAL segment as a hole. */
export function pack(archive: string, dir: string, ...names: readonly string[]): void {
  const options = ['--sparse', '--hole-detection=raw', '--numeric-owner', '--exclude=*.tmp', '--exclude=*-lock'];
  execFileSync('tar', ['-C', dir, ...options, '-czf', archive, ...names]);
}

export function unpack(archive: string, dir: string): void {
  execFileSync('tar', ['-C', dir, '-xzf', archive]);
}
