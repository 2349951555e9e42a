/**
 * An in-memory file system with realistic crash behaviour: a crash may lose unsynced sectors and directory entries. All
 * randomness comes from a seed.
 */
import { SeededRandom, type Random } from '#core/base/random.ts';
import type { File, FileCreated, FileSystem, IoDone, OpenMode } from '#core/ports/file-system.ts';

const SECTOR_BYTES = 512;

/** Thrown by every operation between a power loss and the call of crash(). It must not be handled as an I/O error. */
export class PowerLoss extends Error {
  override readonly name = 'PowerLoss';
}

/** Thrown when code uses a file that was opened before a crash. */
export class StaleFile extends Error {
  readonly code = 'EBADF';

  constructor() {
    super('EBADF: file opened before a crash');
  }
}

export interface MemoryFileSystemOptions {
  readonly seed?: number;
  /**
   * Whether directory changes may reach the disk in any order. POSIX allows this; journaling file systems keep the
   * order.
   */
  readonly unorderedNames?: boolean;
  /** Schedules the completion of an asynchronous operation. Default: a microtask. */
  readonly defer?: (run: () => void) => void;
}

/** The faults to inject. They may be changed at any time. */
export interface Faults {
  /** The error code of writes, and the number of bytes that succeed first. */
  write: { code: string; afterBytes: number } | undefined;
  /** The error code of syncs and durable writes. */
  sync: string | undefined;
  /** The error code of file creation. */
  create: string | undefined;
  /** The error code of hard links. */
  link: string | undefined;
  /** The error code of file locks. */
  lock: string | undefined;
  /** Called in every sync and durable write. A test can advance a clock here to simulate a slow disk. */
  onSync: (() => void) | undefined;
  /** The power fails when `steps` reaches this value. */
  powerLossAtStep: number | undefined;
}

export class MemoryFileSystem implements FileSystem {
  readonly faults: Faults = {
    write: undefined,
    sync: undefined,
    create: undefined,
    link: undefined,
    lock: undefined,
    onSync: undefined,
    powerLossAtStep: undefined,
  };
  /** Operations so far that changed something, or made a change durable. */
  steps = 0;
  /** Syncs and durable writes so far. */
  syncs = 0;

  readonly #random: Random;
  readonly #unorderedNames: boolean;
  readonly #defer: (run: () => void) => void;
  readonly #dirs = new Map<string, Directory>();
  /** Incremented by each crash, which invalidates earlier handles and operations. */
  #era = 0;
  #powerLost = false;

  constructor(options: MemoryFileSystemOptions = {}) {
    this.#random = new SeededRandom(options.seed ?? 1);
    this.#unorderedNames = options.unorderedNames ?? false;
    this.#defer = options.defer ?? queueMicrotask;
    this.#dirs.set('/', new Directory());
  }

  /** True from a power loss until crash() is called. */
  get powerLost(): boolean {
    return this.#powerLost;
  }

  list(dir: string): string[] {
    this.#alive();
    return [...this.#dir(dir).names.keys()];
  }

  exists(path: string): boolean {
    this.#alive();
    const at = normal(path);
    return this.#dirs.has(at) || (this.#dirs.get(parentOf(at))?.names.has(nameOf(at)) ?? false);
  }

  /** Identifies a file under any of its names; undefined if there is none. */
  inodeOf(path: string): unknown {
    const at = normal(path);
    return this.#dirs.get(parentOf(at))?.names.get(nameOf(at));
  }

  makeDir(path: string, _mode: number): void {
    this.#step();
    const at = normal(path);
    if (this.#dirs.has(at)) return;
    if (!this.#dirs.has(parentOf(at))) this.makeDir(parentOf(at), _mode);
    this.#dirs.set(at, new Directory());
  }

  open(path: string, how: OpenMode): File {
    const at = normal(path);
    const dir = this.#dir(parentOf(at));
    let inode = dir.names.get(nameOf(at));
    if (how === 'create') {
      this.#step();
      if (inode !== undefined) throw failure('EEXIST', path);
      if (this.faults.create !== undefined) throw failure(this.faults.create, path);
      inode = new Inode();
      dir.change({ name: nameOf(at), inode });
    } else {
      this.#alive();
      if (inode === undefined) throw failure('ENOENT', path);
    }
    return new MemoryFile(inode, how === 'read', this.#disk());
  }

  createAsync(path: string, lengthBytes: number, done: FileCreated): void {
    let file: File | undefined;
    const create = (): void => {
      if (this.exists(path)) this.remove(path);
      file = this.open(path, 'create');
      file.truncate(lengthBytes);
    };
    this.#later(create, (error) => done(error, error === undefined ? file : undefined));
  }

  renameAsync(from: string, to: string, done: IoDone): void {
    this.#later(() => this.rename(from, to), done);
  }

  rename(from: string, to: string): void {
    this.#step();
    const [source, target] = [normal(from), normal(to)];
    const inode = this.#dir(parentOf(source)).names.get(nameOf(source));
    if (inode === undefined) throw failure('ENOENT', from);
    if (parentOf(source) === parentOf(target)) {
      this.#dir(parentOf(source)).change({ name: nameOf(target), inode, replaces: nameOf(source) });
      return;
    }
    // A rename across directories is atomic in a crash, as on journaling file systems.
    const move: Move = { survives: undefined };
    this.#dir(parentOf(source)).change({ name: nameOf(source), inode: undefined, move });
    this.#dir(parentOf(target)).change({ name: nameOf(target), inode, move });
  }

  link(from: string, to: string): void {
    this.#step();
    const [source, target] = [normal(from), normal(to)];
    const inode = this.#dir(parentOf(source)).names.get(nameOf(source));
    if (inode === undefined) throw failure('ENOENT', from);
    if (this.exists(to)) throw failure('EEXIST', to);
    if (this.faults.link !== undefined) throw failure(this.faults.link, to);
    this.#dir(parentOf(target)).change({ name: nameOf(target), inode });
  }

  /** Durable immediately, like all operations on directories themselves. */
  removeDir(path: string): void {
    this.#step();
    const at = normal(path);
    const isEmpty = this.#dir(at).names.size === 0 && ![...this.#dirs.keys()].some((dir) => parentOf(dir) === at);
    if (!isEmpty) throw failure('ENOTEMPTY', path);
    this.#dirs.delete(at);
  }

  remove(path: string): void {
    this.#step();
    const at = normal(path);
    const dir = this.#dir(parentOf(at));
    if (!dir.names.has(nameOf(at))) throw failure('ENOENT', path);
    dir.change({ name: nameOf(at), inode: undefined });
  }

  removeAsync(path: string, done: IoDone): void {
    this.#later(() => this.remove(path), done);
  }

  sizeOf(path: string): number {
    this.#alive();
    const at = normal(path);
    const inode = this.#dir(parentOf(at)).names.get(nameOf(at));
    if (inode === undefined) throw failure('ENOENT', path);
    return inode.size;
  }

  syncDir(dir: string): void {
    this.#disk().sync(() => this.#dir(dir).sync());
  }

  syncDirAsync(dir: string, done: IoDone): void {
    this.#disk().syncLater(() => this.#dir(dir).sync(), done);
  }

  /**
   * Simulates a power loss: keeps synced data and a random part of the rest. Directory changes are lost from some point
   * on (see unorderedNames), and sectors are lost independently. Open files become stale, and pending operations never
   * complete.
   */
  crash(): void {
    this.#era++;
    this.#powerLost = false;
    this.faults.powerLossAtStep = undefined;
    const inodes = new Set<Inode>();
    for (const dir of this.#dirs.values()) {
      dir.crash(this.#random, this.#unorderedNames);
      for (const inode of dir.names.values()) inodes.add(inode);
    }
    for (const inode of inodes) inode.crash(this.#random);
  }

  /** Simulates a killed process: no data is lost, but open files become stale and pending operations never complete. */
  kill(): void {
    this.#era++;
    this.#powerLost = false;
    this.faults.powerLossAtStep = undefined;
  }

  /** As kill(), and the disk is replaced by an empty one. */
  wipe(): void {
    this.kill();
    this.#dirs.clear();
    this.#dirs.set('/', new Directory());
  }

  /** Copies the disk as a killed process would leave it. The returned function puts the copy in its place, once. */
  copy(): () => void {
    const dirs = [...this.#dirs].map(([path, { names }]) => {
      const dir = new Directory();
      for (const [name, { bytes, size }] of names) {
        const inode = new Inode();
        inode.write(bytes.subarray(0, size), 0);
        inode.sync();
        dir.change({ name, inode });
      }
      dir.sync();
      return [path, dir] as const;
    });
    return () => {
      this.wipe();
      for (const [path, dir] of dirs) this.#dirs.set(path, dir);
    };
  }

  /** The bytes of a file as a process sees them. */
  bytesOf(path: string): Uint8Array {
    const at = normal(path);
    const inode = this.#dir(parentOf(at)).names.get(nameOf(at));
    if (inode === undefined) throw failure('ENOENT', path);
    return inode.bytes.slice(0, inode.size);
  }

  #dir(path: string): Directory {
    this.#alive();
    const dir = this.#dirs.get(normal(path));
    if (dir === undefined) throw failure('ENOENT', path);
    return dir;
  }

  #disk(): Disk {
    const era = this.#era;
    const check = (): void => {
      if (era !== this.#era) throw new StaleFile();
    };
    return {
      random: this.#random,
      faults: this.faults,
      isCurrent: () => era === this.#era,
      read: () => {
        check();
        this.#alive();
      },
      step: () => {
        check();
        return this.#stepOrLose();
      },
      lose: () => {
        throw this.#lose();
      },
      sync: (run) => {
        check();
        this.#sync();
        run();
      },
      later: (run, done) => {
        check();
        this.#alive();
        this.#later(run, done);
      },
      syncLater: (run, done) => {
        check();
        this.#alive();
        this.#later(() => {
          this.#sync();
          run();
        }, done);
      },
    };
  }

  /** Simulates the thread pool. The operation never completes if the process is killed or the power fails first. */
  #later(run: () => void, done: IoDone): void {
    const era = this.#era;
    this.#defer(() => {
      if (era !== this.#era || this.#powerLost) return;
      let error: Error | undefined;
      try {
        run();
      } catch (caught) {
        if (caught instanceof PowerLoss) return;
        error = caught as Error;
      }
      done(error);
    });
  }

  #sync(): void {
    this.#step();
    this.syncs++;
    this.faults.onSync?.();
    if (this.faults.sync !== undefined) throw failure(this.faults.sync, 'sync');
  }

  #step(): void {
    if (!this.#stepOrLose()) throw this.#lose();
  }

  /** Returns false if the power fails during this operation. */
  #stepOrLose(): boolean {
    this.#alive();
    this.steps++;
    return this.steps !== this.faults.powerLossAtStep;
  }

  #lose(): PowerLoss {
    this.#powerLost = true;
    return new PowerLoss('the power is gone');
  }

  #alive(): void {
    if (this.#powerLost) throw new PowerLoss('the power is gone');
  }
}

/** What a file needs of its file system. */
interface Disk {
  readonly random: Random;
  readonly faults: Faults;
  /** Whether there has been no crash since the file was opened. */
  isCurrent(): boolean;
  read(): void;
  /** Counts an operation. If it returns false, the power fails: the caller does part of the work and calls lose(). */
  step(): boolean;
  lose(): never;
  sync(run: () => void): void;
  later(run: () => void, done: IoDone): void;
  syncLater(run: () => void, done: IoDone): void;
}

class Inode {
  lockedBy: MemoryFile | undefined;
  bytes = new Uint8Array(0);
  size = 0;
  /** The durable content of each sector that has unsynced changes. */
  readonly #onDisk = new Map<number, Uint8Array>();
  #sizeOnDisk = 0;

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length;
    if (end > this.size) this.resize(end);
    this.#touch(position, end);
    this.bytes.set(bytes, position);
  }

  resize(size: number): void {
    const reach = Math.ceil(size / SECTOR_BYTES) * SECTOR_BYTES;
    if (reach > this.bytes.length) {
      const grown = new Uint8Array(Math.max(reach, this.bytes.length * 2));
      grown.set(this.bytes.subarray(0, this.size));
      this.bytes = grown;
    }
    if (size < this.size) {
      this.#touch(size, this.size);
      this.bytes.fill(0, size, this.size);
    }
    this.size = size;
  }

  sync(from = 0, to = Infinity): void {
    for (const sector of this.#onDisk.keys()) {
      if ((sector + 1) * SECTOR_BYTES > from && sector * SECTOR_BYTES < to) this.#onDisk.delete(sector);
    }
    this.#sizeOnDisk = this.size;
  }

  crash(random: Random): void {
    const reach = Math.max(this.size, this.#sizeOnDisk);
    if (random.below(2) === 0) this.size = this.#sizeOnDisk;
    if (reach > this.bytes.length) this.resize(this.size);
    for (const [sector, content] of this.#onDisk) {
      const at = sector * SECTOR_BYTES;
      if (random.below(2) === 0 && at < this.bytes.length) this.bytes.set(content, at);
    }
    this.bytes.fill(0, Math.min(this.size, this.bytes.length));
    this.#onDisk.clear();
    this.#sizeOnDisk = this.size;
  }

  /** Saves the durable content of the sectors from `from` to `to` before they change. */
  #touch(from: number, to: number): void {
    for (let sector = Math.floor(from / SECTOR_BYTES); sector * SECTOR_BYTES < to; sector++) {
      if (this.#onDisk.has(sector)) continue;
      this.#onDisk.set(sector, this.bytes.slice(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES));
    }
  }
}

interface DirectoryChange {
  readonly name: string;
  /** undefined: removed. */
  readonly inode: Inode | undefined;
  readonly replaces?: string;
  readonly move?: Move;
}

/** Two changes of different directories that survive a crash together or not at all. */
interface Move {
  /** undefined: not decided yet. */
  survives: boolean | undefined;
}

class Directory {
  names = new Map<string, Inode>();
  #onDisk = new Map<string, Inode>();
  #changes: DirectoryChange[] = [];

  change(change: DirectoryChange): void {
    this.#changes.push(change);
    apply(this.names, change);
  }

  sync(): void {
    for (const { move } of this.#changes) if (move !== undefined) move.survives = true;
    this.#onDisk = new Map(this.names);
    this.#changes = [];
  }

  crash(random: Random, unordered: boolean): void {
    const end = unordered ? Infinity : random.below(this.#changes.length + 1);
    const kept = this.#changes.filter(({ move }, at) => {
      const survives = move?.survives ?? (unordered ? random.below(2) === 0 : at < end);
      if (move !== undefined) move.survives = survives;
      return survives;
    });
    for (const change of kept) apply(this.#onDisk, change);
    this.#changes = [];
    this.names = new Map(this.#onDisk);
  }
}

function apply(names: Map<string, Inode>, { name, inode, replaces }: DirectoryChange): void {
  if (replaces !== undefined) names.delete(replaces);
  if (inode === undefined) names.delete(name);
  else names.set(name, inode);
}

class MemoryFile implements File {
  readonly #inode: Inode;
  readonly #readOnly: boolean;
  readonly #disk: Disk;
  #closed = false;

  constructor(inode: Inode, readOnly: boolean, disk: Disk) {
    this.#inode = inode;
    this.#readOnly = readOnly;
    this.#disk = disk;
  }

  /** False after a crash or close. */
  get isOpen(): boolean {
    return !this.#closed && this.#disk.isCurrent();
  }

  tryLock(): boolean {
    this.#usable(true);
    this.#disk.read();
    const { lock } = this.#disk.faults;
    if (lock !== undefined) throw failure(lock, 'lock');
    const { lockedBy } = this.#inode;
    if (lockedBy !== undefined && lockedBy !== this && lockedBy.isOpen) return false;
    this.#inode.lockedBy = this;
    return true;
  }

  read(into: Uint8Array, position: number): number {
    this.#usable(false);
    this.#disk.read();
    const found = this.#inode.bytes.subarray(position, Math.min(this.#inode.size, position + into.length));
    into.set(found);
    return found.length;
  }

  write(bytes: Uint8Array, position: number): void {
    this.#usable(true);
    this.#write(bytes, position);
  }

  writeAsync(bytes: Uint8Array, position: number, done: IoDone): void {
    this.#usable(true);
    const before = bytes.slice();
    this.#disk.later(() => {
      assertSame(before, bytes);
      this.#write(bytes, position);
    }, done);
  }

  #write(bytes: Uint8Array, position: number): void {
    if (!this.#disk.step()) {
      this.#inode.write(bytes.subarray(0, wholeSectors(position, this.#disk.random.below(bytes.length + 1))), position);
      this.#disk.lose();
    }
    this.#put(bytes, position);
  }

  truncate(lengthBytes: number): void {
    this.#usable(true);
    if (!this.#disk.step()) this.#disk.lose();
    this.#inode.resize(lengthBytes);
  }

  size(): number {
    this.#usable(false);
    this.#disk.read();
    return this.#inode.size;
  }

  sync(): void {
    this.#usable(false);
    this.#disk.sync(() => this.#inode.sync());
  }

  syncAsync(done: IoDone): void {
    this.#usable(false);
    this.#disk.syncLater(() => this.#inode.sync(), done);
  }

  writeDurable(bytes: Uint8Array, position: number): void {
    this.write(bytes, position);
    this.#disk.sync(() => this.#inode.sync(position, position + bytes.length));
  }

  writeDurableAsync(bytes: Uint8Array, position: number, done: IoDone): void {
    this.#usable(true);
    const before = bytes.slice();
    let outcome: Error | 'written' | undefined;
    const write = (): void => {
      try {
        this.#write(bytes, position);
        outcome = 'written';
      } catch (error) {
        if (error instanceof PowerLoss) throw error;
        outcome = error as Error;
      }
    };
    // The bytes may reach the disk at any time before completion. After a power loss the operation never completes.
    try {
      if (this.#disk.random.below(2) === 0) write();
    } catch {
      return;
    }
    this.#disk.syncLater(() => {
      assertSame(before, bytes);
      if (outcome === undefined) write();
      if (outcome instanceof Error) throw outcome;
      this.#inode.sync(position, position + bytes.length);
    }, done);
  }

  close(): void {
    this.#closed = true;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #put(bytes: Uint8Array, position: number): void {
    const fault = this.#disk.faults.write;
    if (fault === undefined || fault.afterBytes >= bytes.length) {
      if (fault !== undefined) fault.afterBytes -= bytes.length;
      this.#inode.write(bytes, position);
      return;
    }
    this.#inode.write(bytes.subarray(0, wholeSectors(position, fault.afterBytes)), position);
    fault.afterBytes = 0;
    throw failure(fault.code, 'write');
  }

  #usable(toWrite: boolean): void {
    if (this.#closed || (toWrite && this.#readOnly)) throw failure('EBADF', 'file');
  }
}

/** The length of a torn write: the part of `bytes` that ends on a sector boundary. */
function wholeSectors(position: number, bytes: number): number {
  return Math.max(bytes - ((position + bytes) % SECTOR_BYTES), 0);
}

function failure(code: string, what: string): Error {
  // Node has no name for EDQUOT.
  const fields = code === 'EDQUOT' ? { code: 'UNKNOWN', errno: -122 } : { code };
  return Object.assign(new Error(`${code}: ${what}`), fields);
}

function normal(path: string): string {
  return `/${path.split('/').filter(Boolean).join('/')}`;
}

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/';
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

function assertSame(before: Uint8Array, now: Uint8Array): void {
  if (Buffer.compare(before, now) !== 0) throw new Error('bytes changed while they were being written');
}
