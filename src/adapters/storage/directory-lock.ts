/**
 * Prevents two processes from using one data directory, wherever they run. There are two locks:
 *
 * - The newest WAL file is locked, as in etcd, so that etcd and quorate exclude each other. This lock moves to each new
 *   file.
 * - `member/lock` exists before there is a WAL, and is the only lock that quorate's first release checks. That release
 *   takes it through SQLite, whose locks lie within the byte range locked here.
 *
 * The kernel releases both when the process exits, even after a crash.
 */
import { messageOf } from '#core/base/thrown.ts';
import { join } from 'node:path';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import { parseSegmentName } from './wal/format.ts';
import type { LogLock } from './wal/wal-options.ts';

export const LOCK_FILE = 'lock';

export interface LockPaths {
  readonly files: FileSystem;
  /** The `member` directory. It must exist. */
  readonly memberDir: string;
  readonly walDir: string;
  /** Takes shared locks on the files that exist. They keep servers out, and need no write access. */
  readonly isReadOnly?: boolean;
  /** Returns the PID that holds an flock on the file, if the operating system reports it. */
  readonly flockHolder?: ((path: string) => number | undefined) | undefined;
}

export class DirectoryInUseError extends Error {
  override readonly name = 'DirectoryInUseError';
}

export class DirectoryLock implements LogLock {
  readonly #paths: LockPaths;
  readonly #member: File | undefined;
  /** The newest file of the log; undefined as long as there is none. */
  #newest: File | undefined;
  /** The file that comes after it, once it is being prepared. */
  #next: File | undefined;

  /** Throws DirectoryInUseError if another process holds a lock, and a one-line Error if locking is impossible. */
  constructor(paths: LockPaths) {
    this.#paths = paths;
    const { memberDir, flockHolder } = paths;
    const etcd = flockHolder?.(join(memberDir, 'snap', 'db'));
    if (etcd !== undefined) throw inUse(memberDir, ` (etcd, pid ${etcd})`);
    const path = join(memberDir, LOCK_FILE);
    this.#member = paths.isReadOnly === true && !paths.files.exists(path) ? undefined : this.#lock(path);
    try {
      this.#newest = this.#lockNewest();
    } catch (error) {
      this.#member?.close();
      throw error;
    }
  }

  prepare(path: string): void {
    this.#next?.close();
    this.#next = undefined;
    this.#next = this.#lock(path);
  }

  advance(): void {
    this.#newest?.close();
    this.#newest = this.#next;
    this.#next = undefined;
  }

  release(): void {
    for (const file of [this.#next, this.#newest, this.#member]) file?.close();
  }

  #lockNewest(): File | undefined {
    for (;;) {
      const name = this.#newestName();
      if (name === undefined) return undefined;
      const file = this.#lock(join(this.#paths.walDir, name));
      // The previous holder may have started another file before it exited.
      if (this.#newestName() === name) return file;
      file.close();
    }
  }

  #newestName(): string | undefined {
    const { files, walDir } = this.#paths;
    if (!files.exists(walDir)) return undefined;
    const segments = files.list(walDir).flatMap((name) => parseSegmentName(name) ?? []);
    return segments.sort((a, b) => a.seq - b.seq).at(-1)?.name;
  }

  /** Makes the file if it is not there. */
  #lock(path: string): File {
    const { files, memberDir, isReadOnly = false } = this.#paths;
    let file: File | undefined;
    try {
      if (!isReadOnly && !files.exists(path)) files.open(path, 'create').close();
      file = files.open(path, isReadOnly ? 'read' : 'write');
      if (file.tryLock(!isReadOnly)) return file;
    } catch (error) {
      file?.close();
      // Another process has just created the file.
      if (error instanceof Error && 'code' in error && error.code === 'EEXIST') throw inUse(memberDir, '');
      throw cannotLock(memberDir, error);
    }
    file.close();
    throw inUse(memberDir, '');
  }
}

export function cannotLock(dir: string, cause: unknown): Error {
  return new Error(`cannot lock data directory ${dir}: ${reasonOf(cause)}`, { cause });
}

export function inUse(dir: string, by: string): DirectoryInUseError {
  return new DirectoryInUseError(`data directory ${dir} is in use by another process${by}`);
}

/** Error codes of file systems that do not support locks, such as some network file systems. */
const NO_LOCKS: ReadonlySet<unknown> = new Set(['ENOLCK', 'ENOSYS', 'ENOTSUP', 'EOPNOTSUPP', 'EINVAL']);

function reasonOf(error: unknown): string {
  const text = messageOf(error);
  if (!(error instanceof Error && 'code' in error && NO_LOCKS.has(error.code))) return text;
  return `its file system has no file locks (${text}), so a second server could not be kept out: put it on a local disk`;
}
