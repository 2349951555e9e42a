/**
 * The file system as the WAL and the snapshot store use it. Two implementations: the machine's, and one in memory that can
 * lose what was not synced, tear a write at a crash, fail, or be slow.
 *
 * Every error is thrown (or rejected) as an Error with `code` as in POSIX: ENOENT, EEXIST, ENOSPC, EIO...
 */
export interface FileSystem {
  /** Names in a directory, in no particular order. */
  list(dir: string): string[];
  /** Throws after a read failure, which must never pass for a missing file. */
  exists(path: string): boolean;
  /** Creates the directory and its parents; `mode` applies to what it creates. */
  makeDir(path: string, mode: number): void;
  open(path: string, how: OpenMode): File;
  /** Off the caller's thread: creates a sparse file of that length, in place of any file of that name, and opens it as `create` does. */
  createAsync(path: string, lengthBytes: number, done: FileCreated): void;
  rename(from: string, to: string): void;
  /** As `rename`, off the caller's thread. */
  renameAsync(from: string, to: string, done: IoDone): void;
  /** Creates a hard link. `to` must not exist. */
  link(from: string, to: string): void;
  remove(path: string): void;
  /** The directory must be empty. */
  removeDir(path: string): void;
  /** As `remove`, off the caller's thread, because freeing a large file's blocks is slow. The file must not be open. */
  removeAsync(path: string, done: IoDone): void;
  sizeOf(path: string): number;
  /** The space that a sparse file takes. undefined if that cannot be determined. */
  allocatedBytes?(path: string): number | undefined;
  /** Makes renames, creations and removals in `dir` durable. */
  syncDir(dir: string): void;
  /** As `syncDir`, off the caller's thread. */
  syncDirAsync(dir: string, done: IoDone): void;
}

/** How an operation off the caller's thread ended. Never called from inside the call that started it. */
export type IoDone = (error: Error | undefined) => void;

/** As IoDone; `file` is set if there is no error. */
export type FileCreated = (error: Error | undefined, file?: File) => void;

/** read: must exist. write: must exist, read and write. create: must not exist, read and write. */
export type OpenMode = 'read' | 'write' | 'create';

/** Open a file with `using` only to read it. After a failed write, closing may fail too, and would hide the error's code. */
export interface File extends Disposable {
  /**
   * Takes an exclusive lock on the file, against this process and others, until this handle is closed. Returns false if
   * another handle has the lock. Throws if the file system has no locks. The file must be open for writing,
   * unless `isExclusive` is false. Such a shared lock conflicts only with an exclusive one.
   */
  tryLock(isExclusive?: boolean): boolean;
  /** Reads up to `into.length` bytes at `position`; returns how many were there. */
  read(into: Uint8Array, position: number): number;
  write(bytes: Uint8Array, position: number): void;
  /** As `write`, off the caller's thread. `bytes` must not change until `done`. */
  writeAsync(bytes: Uint8Array, position: number, done: IoDone): void;
  /** Sets the length; new bytes read as zero. */
  truncate(lengthBytes: number): void;
  size(): number;
  /** The number of the file's names, read off the caller's thread. undefined after an error. */
  linksAsync?(done: (links: number | undefined) => void): void;
  /** Returns when all that was written is on disk (fdatasync). */
  sync(): void;
  /** As `sync`, off the caller's thread; `done` gets the error, if any. Writes may go on meanwhile; those are not covered. */
  syncAsync(done: IoDone): void;
  /**
   * Writes and returns once these bytes, and the length if they extended the file, are on disk. Says nothing about what
   * `write` wrote before. After an error, part of the bytes may be there.
   */
  writeDurable(bytes: Uint8Array, position: number): void;
  /** As `writeDurable`, off the caller's thread. `bytes` must not change until `done`. */
  writeDurableAsync(bytes: Uint8Array, position: number, done: IoDone): void;

  /** Operations under way finish first, and their `done` is still called. */
  close(): void;
}
