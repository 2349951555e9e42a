/**
 * Keeps two processes from one data directory, wherever they run.
 *
 * - The newest file of the log is locked, as etcd does: neither starts on what the other has. The lock moves on with the log.
 * - `member/lock` is locked too: it is there before there is a log, and the first release of quorate knows no other lock. (That one
 *   takes it through SQLite, whose locks lie in the range that is locked here.)
 *
 * The kernel drops both when the process ends, however it ends.
 */
import { messageOf } from '../base/thrown.ts';
import { join } from 'node:path';
import type { File, FileSystem } from '../ports/file-system.ts';
import { parseSegmentName } from './wal/format.ts';
import type { LogLock } from './wal/wal-options.ts';

export const LOCK_FILE = 'lock';

export interface LockPaths {
  readonly files: FileSystem;
  /** The one that etcd calls member. It must exist. */
  readonly memberDir: string;
  readonly walDir: string;
  /** The process that has an flock on a file, where the system tells. */
  readonly flockHolder?: ((path: string) => number | undefined) | undefined;
}

export class DirectoryInUseError extends Error {
  override readonly name = 'DirectoryInUseError';
}

export class DirectoryLock implements LogLock {
  readonly #places: LockPaths;
  readonly #member: File;
  /** The newest file of the log; undefined as long as there is none. */
  #newest: File | undefined;
  /** The file that comes after it, once it is being prepared. */
  #next: File | undefined;

  /** Throws DirectoryInUseError where another has one of the locks, and an Error of one line where there can be none. */
  constructor(places: LockPaths) {
    this.#places = places;
    const { memberDir, flockHolder } = places;
    const etcd = flockHolder?.(join(memberDir, 'snap', 'db'));
    if (etcd !== undefined) throw inUse(memberDir, ` (etcd, pid ${etcd})`);
    const path = join(memberDir, LOCK_FILE);
    this.#member = this.#lock(path);
    try {
      this.#newest = this.#lockNewest();
    } catch (error) {
      this.#member.close();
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
      const file = this.#lock(join(this.#places.walDir, name));
      // Whoever had the lock until now may have begun another file before it ended.
      if (this.#newestName() === name) return file;
      file.close();
    }
  }

  #newestName(): string | undefined {
    const { files, walDir } = this.#places;
    if (!files.exists(walDir)) return undefined;
    const segments = files.list(walDir).flatMap((name) => parseSegmentName(name) ?? []);
    return segments.sort((a, b) => a.seq - b.seq).at(-1)?.name;
  }

  /** Makes the file if it is not there. */
  #lock(path: string): File {
    const { files, memberDir } = this.#places;
    let file: File | undefined;
    try {
      if (!files.exists(path)) files.open(path, 'create').close();
      file = files.open(path, 'write');
      if (file.tryLock()) return file;
    } catch (error) {
      file?.close();
      // Another process has made it in this moment.
      if (error instanceof Error && 'code' in error && error.code === 'EEXIST') throw inUse(memberDir, '');
      throw new Error(`cannot lock data directory ${memberDir}: ${reasonOf(error)}`, { cause: error });
    }
    file.close();
    throw inUse(memberDir, '');
  }
}

function inUse(memberDir: string, by: string): DirectoryInUseError {
  return new DirectoryInUseError(`data directory ${memberDir} is in use by another process${by}`);
}

/** What a file system answers that has no locks, a network's for instance. */
const NO_LOCKS: ReadonlySet<unknown> = new Set(['ENOLCK', 'ENOSYS', 'ENOTSUP', 'EOPNOTSUPP', 'EINVAL']);

function reasonOf(error: unknown): string {
  const text = messageOf(error);
  if (!(error instanceof Error && 'code' in error && NO_LOCKS.has(error.code))) return text;
  return `its file system has no file locks (${text}), so a second server could not be kept out: put it on a local disk`;
}
