/** Temporary files of the commands. They hold the store's data, Secrets included, so they must not outlive the process. */
import { randomUUID } from 'node:crypto';
import { existsSync, lstatSync, mkdtempSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { ignoresHangup } from '#adapters/platform/nohup.ts';

const SIGNALS: readonly NodeJS.Signals[] = [
  'SIGINT',
  'SIGTERM',
  'SIGQUIT',
  ...(ignoresHangup() ? [] : ['SIGHUP' as const]),
];
/** /dev/shm stays writable when the root file system is read-only. It comes last because it takes memory. */
const FALLBACK_PARENTS = ['/var/tmp', '/dev/shm'];

export interface TemporaryPath {
  readonly path: string;
  remove(): void;
}

const pending = new Set<string>();
let isListening = false;

/** Removes the file or directory when the process exits or is interrupted, unless the caller has done so. */
export function removedAtExit(path: string): TemporaryPath {
  listen();
  pending.add(path);
  return { path, remove: () => remove(path) };
}

/** `FILE.part`, which a save overwrites, as etcdctl does. Throws if a directory has that name, because no save created it. */
export function partFileOf(file: string): TemporaryPath {
  const path = `${file}.part`;
  if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true)
    throw new Error(`${path} is a directory, and the temporary file needs that name: choose another file name`);
  return removedAtExit(path);
}

/** An unused path on the volume of `file`. */
export function workPathOf(file: string): TemporaryPath {
  return removedAtExit(`${file}.work-${randomUUID()}`);
}

/** Creates a directory that only this user can read. `purpose` becomes part of its name. `workDir` replaces TMPDIR. */
export function temporaryDirectory(purpose: string, workDir?: string): TemporaryPath {
  listen();
  const failures: string[] = [];
  for (const parent of workDir === undefined ? new Set([tmpdir(), ...FALLBACK_PARENTS]) : [workDir]) {
    try {
      const directory = removedAtExit(mkdtempSync(join(parent, `quorate-${purpose}-`)));
      if (failures.length > 0) {
        process.stderr.write(`Warning: cannot write to ${failures.join(', ')}: temporary files go to ${parent}\n`);
      }
      return directory;
    } catch (error) {
      failures.push(`${parent} (${String(codeOf(error))})`);
    }
  }
  throw new Error(
    `cannot create temporary files in ${failures.join(', ')}: set ${settingOf(workDir)} to a writable directory`,
  );
}

export async function withTemporaryDirectory<T>(
  purpose: string,
  body: (dir: string) => Promise<T>,
  workDir?: string,
): Promise<T> {
  const directory = temporaryDirectory(purpose, workDir);
  try {
    return await body(directory.path);
  } catch (error) {
    if (!/no space left/i.test(messageOf(error))) throw error;
    const advice = `set ${settingOf(workDir)} to a directory with space for a copy of the database`;
    throw new Error(`no space left for the temporary files in ${directory.path}: ${advice}`, { cause: error });
  } finally {
    directory.remove();
  }
}

function settingOf(workDir: string | undefined): string {
  return workDir === undefined ? 'TMPDIR' : '--work-dir';
}

/** Makes a signal run the `exit` listeners, in which a restore removes its files, before it ends the process. */
export function exitOnSignal(): void {
  for (const signal of SIGNALS) if (process.listenerCount(signal, exitBy) === 0) process.on(signal, exitBy);
}

function exitBy(signal: NodeJS.Signals): void {
  process.once('exit', () => process.off(signal, exitBy).kill(process.pid, signal));
  process.exit(128 + constants.signals[signal]);
}

/** The listeners stay, because removing them would drop a signal that arrived during synchronous work. */
function listen(): void {
  if (isListening) return;
  isListening = true;
  process.on('exit', removeAll);
  for (const signal of SIGNALS) process.on(signal, endBy);
}

function remove(path: string): void {
  // A worker thread may still be creating files in it.
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
  pending.delete(path);
}

function removeAll(): void {
  for (const path of pending) {
    try {
      remove(path);
    } catch (error) {
      if (existsSync(path)) process.stderr.write(`Warning: cannot remove ${path}: ${messageOf(error)}\n`);
    }
  }
}

function endBy(signal: NodeJS.Signals): void {
  removeAll();
  // Only now, so that a second Ctrl-C cannot cut the removal short.
  process.off(signal, endBy);
  process.kill(process.pid, signal);
  // Process 1 of a container survives a signal that has no handler.
  process.exit(128 + constants.signals[signal]);
}
