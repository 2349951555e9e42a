/**
 * Opens, creates and rewrites the data file. A file under the final name is always a complete database: a new one is
 * written and synced under a temporary name, then renamed.
 */
import type { CopyCheck } from '#core/mvcc/backend.ts';
import { asError } from '#core/base/thrown.ts';
import {
  chmodSync,
  closeSync,
  fstat,
  fsync,
  fsyncSync,
  ftruncate,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { checkDataFile } from './file-header.ts';
import { FILE_MODE, lockPath, withPath } from './open-check.ts';
import { Environment } from './environment.ts';
import type { EnvironmentOptions } from './environment.ts';
import type { CopyCompact } from './compact-copy.ts';

export type DataFileOptions = EnvironmentOptions;

const DIRECTORY_MODE = 0o700;

function temporaryPath(path: string): string {
  return `${path}.tmp`;
}

export function openDataFile(options: DataFileOptions): Environment {
  const { path } = options;
  mkdirSync(dirname(path), { recursive: true, mode: DIRECTORY_MODE });
  removeTemporary(path);
  // A failed stat must throw: an empty file would otherwise replace the database.
  if (statSync(path, { throwIfNoEntry: false }) !== undefined) {
    checkDataFile(path, 'write');
    return new Environment(options);
  }
  const environment = new Environment({ ...options, path: temporaryPath(path) });
  try {
    installTemporary(path);
    syncDirectorySync(path);
  } catch (error) {
    environment.close();
    throw withPath(error, path);
  }
  return environment;
}

/** The state of a rewrite in progress. */
export interface Rewriting {
  /** Aborted once commits to the original resume. The copy is then stale, and must not replace it. */
  readonly abort: AbortController;
  /** The copy has replaced the original. */
  isInstalled: boolean;
  readonly copy: CopyCompact;
  readonly check: CopyCheck | undefined;
}

/**
 * Replaces the file with a copy that has no free pages. The old file stays readable through `environment` until that is
 * passed to `retire`.
 */
export function rewriteDataFile(
  environment: Environment,
  options: DataFileOptions,
  rewriting: Rewriting,
  done: (error: Error | undefined, rewritten?: RewrittenFile) => void,
): void {
  const { path } = options;
  // The new file is in effect even if this sync fails; the next commit would then fail as well.
  const finish = (rewritten: RewrittenFile): void => syncFile(dirname(path), (error) => done(error, rewritten));
  const fail = async (thrown: unknown): Promise<void> => {
    // Off this thread, because freeing a large file takes long. The next start removes what remains.
    await Promise.allSettled([temporaryPath(path), lockPath(temporaryPath(path))].map((each) => rm(each)));
    // A resumed commit may have overwritten pages under the copy, which then fails with a misleading error.
    const reason = asError(rewriting.abort.signal.reason ?? thrown);
    done(new Error(`cannot rewrite ${path}: ${reason.message}`, { cause: reason }));
  };
  void copyAndInstall(environment, options, rewriting).then(finish, fail);
}

async function copyAndInstall(
  { fd, usage }: Environment,
  options: DataFileOptions,
  rewriting: Rewriting,
): Promise<RewrittenFile> {
  const path = temporaryPath(options.path);
  const { signal } = rewriting.abort;
  await rewriting.copy({ fd, txn: usage.txn, usedBytes: usage.usedBytes, path }, signal);
  signal.throwIfAborted();
  // LMDB trusts the metadata that it opens.
  checkDataFile(path, 'write');
  await promisify(syncAndCheck)(path, rewriting);
  signal.throwIfAborted();
  const rewritten = installCopy(options);
  rewriting.isInstalled = true;
  return rewritten;
}

/** Replaces the file with the database at `from`, which must not be open. Otherwise like rewriteDataFile. */
export function adoptDataFile(
  from: string,
  options: DataFileOptions,
  done: (error: Error | undefined, rewritten?: RewrittenFile) => void,
): void {
  const { path } = options;
  try {
    checkDataFile(from, 'write');
    removeTemporary(path);
    renameSync(from, temporaryPath(path));
    rmSync(lockPath(from), { force: true });
    const adopted = installCopy(options);
    syncFile(dirname(path), (error) => done(error, adopted));
  } catch (error) {
    const reason = asError(error);
    queueMicrotask(() =>
      done(new Error(`cannot put ${from} in the place of ${path}: ${reason.message}`, { cause: reason })),
    );
  }
}

export interface RewrittenFile {
  readonly environment: Environment;
  /** Closes the former environment and frees its file. It must have no readers left. */
  retire(former: Environment): void;
}

function installCopy(options: DataFileOptions): RewrittenFile {
  const temporary = temporaryPath(options.path);
  chmodSync(temporary, FILE_MODE);
  const formerFd = openSync(options.path, 'r+');
  let environment: Environment | undefined;
  try {
    environment = new Environment({ ...options, path: temporary });
    installTemporary(options.path);
  } catch (error) {
    environment?.close();
    closeSync(formerFd);
    throw error;
  }
  return { environment, retire: (former) => freeFile(formerFd, former) };
}

/**
 * Closing the last descriptor of a deleted file, and unmapping it, take 20 ms per 100 MB. Truncating it does that work
 * first, on a thread of libuv's pool. A file that is kept under another name must not be truncated.
 */
function freeFile(fd: number, environment: Environment): void {
  const close = (): void => {
    environment.close();
    closeSync(fd);
  };
  fstat(fd, (error, stats) => (error === null && stats.nlink === 0 ? ftruncate(fd, 0, close) : close()));
}

/**
 * Renames the temporary file; an environment that has it open keeps working. The lock file is renamed with it, because
 * LMDB keeps the ID of the file's newest transaction there.
 */
function installTemporary(path: string): void {
  const temporary = temporaryPath(path);
  renameSync(lockPath(temporary), lockPath(path));
  renameSync(temporary, path);
}

function removeTemporary(path: string): void {
  const temporary = temporaryPath(path);
  rmSync(temporary, { force: true });
  rmSync(lockPath(temporary), { force: true });
}

function syncAndCheck(
  path: string,
  { check, abort: { signal } }: Rewriting,
  done: (error: Error | undefined) => void,
): void {
  syncFile(path, (error) => {
    if (error !== undefined || check === undefined || signal.aborted) done(error);
    else check(path, done, (cancel) => signal.addEventListener('abort', cancel));
  });
}

function syncFile(path: string, done: (error: Error | undefined) => void): void {
  let fd: number;
  try {
    fd = openSync(path, 'r');
  } catch (error) {
    done(error as Error);
    return;
  }
  fsync(fd, (error) => {
    closeSync(fd);
    done(error ?? undefined);
  });
}

function syncDirectorySync(path: string): void {
  const fd = openSync(dirname(path), 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
