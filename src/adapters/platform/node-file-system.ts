/** The machine's file system. What it creates is readable by the owner only. */
import fs from 'node:fs';
import { promisify } from 'node:util';
import { isReadFailure } from '#core/base/read-failure.ts';
import { tryLockFile } from './file-lock.ts';
import type { File, FileCreated, FileSystem, IoDone, OpenMode } from '#core/ports/file-system.ts';

const FILE_MODE = 0o600;
const STAT_BLOCK_BYTES = 512;
/**
 * On Linux a write to a file opened with O_DSYNC returns when it is on disk: one call, and one job for the thread pool,
 * instead of a write and a sync. Elsewhere that flag is missing or weaker than fdatasync.
 */
const DSYNC = process.platform === 'linux' ? fs.constants.O_DSYNC : undefined;

export class NodeFileSystem implements FileSystem {
  readonly #syncsAppends: boolean;

  /** With `unsafeNoFsync`, writeDurableAsync, by which the WAL appends, does not wait for the disk. */
  constructor({ unsafeNoFsync = false }: { readonly unsafeNoFsync?: boolean } = {}) {
    this.#syncsAppends = !unsafeNoFsync;
  }

  list(dir: string): string[] {
    return fs.readdirSync(dir);
  }

  exists(path: string): boolean {
    try {
      return fs.statSync(path, { throwIfNoEntry: false }) !== undefined;
    } catch (error) {
      if (isReadFailure(error)) throw error;
      return false;
    }
  }

  makeDir(path: string, mode: number): void {
    fs.mkdirSync(path, { recursive: true, mode });
  }

  open(path: string, how: OpenMode): File {
    const fd = fs.openSync(path, FLAGS[how], FILE_MODE);
    if (DSYNC === undefined || how === 'read') return new NodeFile(path, fd, undefined, this.#syncsAppends);
    // Opened eagerly, because the file may have been renamed by the time of the first durable write.
    try {
      return new NodeFile(path, fd, fs.openSync(path, fs.constants.O_WRONLY | DSYNC), this.#syncsAppends);
    } catch (error) {
      fs.closeSync(fd);
      throw error;
    }
  }

  createAsync(path: string, lengthBytes: number, done: FileCreated): void {
    // Outside the promise chain, so that an exception from `done` is an uncaught one, as in every other callback.
    createFile(path, lengthBytes, this.#syncsAppends).then(
      (file) => process.nextTick(done, undefined, file),
      (error: unknown) => process.nextTick(done, error),
    );
  }

  rename(from: string, to: string): void {
    fs.renameSync(from, to);
  }

  renameAsync(from: string, to: string, done: IoDone): void {
    fs.rename(from, to, (error) => done(error ?? undefined));
  }

  link(from: string, to: string): void {
    fs.linkSync(from, to);
  }

  remove(path: string): void {
    fs.unlinkSync(path);
  }

  removeDir(path: string): void {
    fs.rmdirSync(path);
  }

  removeAsync(path: string, done: IoDone): void {
    fs.unlink(path, (error) => done(error ?? undefined));
  }

  sizeOf(path: string): number {
    return fs.statSync(path).size;
  }

  allocatedBytes(path: string): number | undefined {
    try {
      // Some file systems report no blocks for any file.
      return fs.statSync(path).blocks * STAT_BLOCK_BYTES || undefined;
    } catch {
      return undefined;
    }
  }

  syncDir(dir: string): void {
    const fd = fs.openSync(dir, 'r');
    try {
      fs.fsyncSync(fd);
    } finally {
      fs.closeSync(fd);
    }
  }

  syncDirAsync(dir: string, done: IoDone): void {
    fs.open(dir, 'r', (openError, fd) => {
      if (openError !== null) return done(openError);
      fs.fsync(fd, (syncError) => {
        fs.close(fd, (closeError) => done(syncError ?? closeError ?? undefined));
      });
    });
  }
}

const FLAGS: Record<OpenMode, string> = { read: 'r', write: 'r+', create: 'wx+' };

async function createFile(path: string, lengthBytes: number, syncsAppends: boolean): Promise<File> {
  const open = promisify(fs.open);
  await promisify(fs.rm)(path, { force: true });
  const fd = await open(path, FLAGS.create, FILE_MODE);
  try {
    await promisify(fs.ftruncate)(fd, lengthBytes);
    const durableFd = DSYNC === undefined ? undefined : await open(path, fs.constants.O_WRONLY | DSYNC);
    return new NodeFile(path, fd, durableFd, syncsAppends);
  } catch (error) {
    await promisify(fs.close)(fd);
    throw error;
  }
}

class NodeFile implements File {
  /** The name under which it was opened. */
  readonly #path: string;
  readonly #fd: number;
  /** A second descriptor of the same file, opened with O_DSYNC; undefined where that does not exist. */
  readonly #durableFd: number | undefined;
  readonly #syncsAppends: boolean;
  /**
   * Operations pending in the thread pool. The descriptors must outlive them, because a closed one may be reused for
   * another file.
   */
  #underWay = 0;
  #closing = false;

  constructor(path: string, fd: number, durableFd: number | undefined, syncsAppends: boolean) {
    this.#syncsAppends = syncsAppends;
    this.#path = path;
    this.#fd = fd;
    this.#durableFd = durableFd;
  }

  tryLock(isExclusive = true): boolean {
    return tryLockFile(this.#fd, isExclusive);
  }

  read(into: Uint8Array, position: number): number {
    let at = 0;
    while (at < into.length) {
      const count = this.#readOnce(into.subarray(at), position + at);
      if (count === 0) break;
      at += count;
    }
    return at;
  }

  write(bytes: Uint8Array, position: number): void {
    writeFully(this.#fd, bytes, position);
  }

  truncate(lengthBytes: number): void {
    fs.ftruncateSync(this.#fd, lengthBytes);
  }

  size(): number {
    return fs.fstatSync(this.#fd).size;
  }

  linksAsync(done: (links: number | undefined) => void): void {
    this.#underWay++;
    fs.fstat(this.#fd, (error, stats) => this.#ended(error, () => done(error === null ? stats.nlink : undefined)));
  }

  sync(): void {
    fs.fdatasyncSync(this.#fd);
  }

  syncAsync(done: IoDone): void {
    this.#underWay++;
    fs.fdatasync(this.#fd, (error) => this.#ended(error, done));
  }

  writeDurable(bytes: Uint8Array, position: number): void {
    writeFully(this.#durableFd ?? this.#fd, bytes, position);
    if (this.#durableFd === undefined) fs.fdatasyncSync(this.#fd);
  }

  writeAsync(bytes: Uint8Array, position: number, done: IoDone): void {
    this.#underWay++;
    writeFullyAsync(this.#fd, bytes, 0, position, (error) => this.#ended(error, done));
  }

  writeDurableAsync(bytes: Uint8Array, position: number, done: IoDone): void {
    if (!this.#syncsAppends) return this.writeAsync(bytes, position, done);
    this.#underWay++;
    writeFullyAsync(this.#durableFd ?? this.#fd, bytes, 0, position, (error) => {
      if (error !== null || this.#durableFd !== undefined) this.#ended(error, done);
      else fs.fdatasync(this.#fd, (syncError) => this.#ended(syncError, done));
    });
  }

  close(): void {
    if (this.#closing) return;
    this.#closing = true;
    if (this.#underWay === 0) this.#closeNow();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #readOnce(into: Uint8Array, position: number): number {
    try {
      return fs.readSync(this.#fd, into, 0, into.length, position);
    } catch (error) {
      // Node names no file in the error of a read.
      if (error instanceof Error) error.message += ` '${this.#path}'`;
      throw error;
    }
  }

  #ended(error: Error | null, done: IoDone): void {
    this.#underWay--;
    if (this.#closing && this.#underWay === 0) this.#closeNow();
    done(error ?? undefined);
  }

  #closeNow(): void {
    fs.closeSync(this.#fd);
    if (this.#durableFd !== undefined) fs.closeSync(this.#durableFd);
  }
}

function writeFully(fd: number, bytes: Uint8Array, position: number): void {
  let at = 0;
  while (at < bytes.length) at += fs.writeSync(fd, bytes, at, bytes.length - at, position + at);
}

function writeFullyAsync(
  fd: number,
  bytes: Uint8Array,
  from: number,
  position: number,
  done: (error: Error | null) => void,
): void {
  fs.write(fd, bytes, from, bytes.length - from, position + from, (error, written) => {
    if (error !== null || from + written === bytes.length) done(error);
    else writeFullyAsync(fd, bytes, from + written, position, done);
  });
}
