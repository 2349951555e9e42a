import type { File, FileCreated, FileSystem, IoDone, OpenMode } from '#core/ports/file-system.ts';
import type { ReadFaults } from './read-faults.ts';

/** One process's view of its machine's files. A dead process has no access. */
export class ProcessFiles implements FileSystem {
  readonly #files: FileSystem;
  readonly #isAlive: () => boolean;
  readonly #reads: ReadFaults | undefined;

  constructor(files: FileSystem, isAlive: () => boolean, reads?: ReadFaults) {
    this.#reads = reads;
    this.#files = files;
    this.#isAlive = isAlive;
  }

  list(dir: string): string[] {
    return this.#alive.list(dir);
  }

  exists(path: string): boolean {
    return this.#alive.exists(path);
  }

  makeDir(path: string, mode: number): void {
    this.#alive.makeDir(path, mode);
  }

  open(path: string, how: OpenMode): File {
    const files = this.#alive;
    this.#reads?.check('open', path);
    const file = files.open(path, how);
    const read = file.read.bind(file);
    file.read = (into, position) => {
      this.#reads?.check('read', path);
      return read(into, position);
    };
    return file;
  }

  createAsync(path: string, lengthBytes: number, done: FileCreated): void {
    this.#alive.createAsync(path, lengthBytes, done);
  }

  renameAsync(from: string, to: string, done: IoDone): void {
    this.#alive.renameAsync(from, to, done);
  }

  rename(from: string, to: string): void {
    this.#alive.rename(from, to);
  }

  link(from: string, to: string): void {
    this.#alive.link(from, to);
  }

  remove(path: string): void {
    this.#alive.remove(path);
  }

  removeDir(path: string): void {
    this.#alive.removeDir(path);
  }

  removeAsync(path: string, done: IoDone): void {
    this.#alive.removeAsync(path, done);
  }

  sizeOf(path: string): number {
    return this.#alive.sizeOf(path);
  }

  syncDir(dir: string): void {
    this.#alive.syncDir(dir);
  }

  syncDirAsync(dir: string, done: IoDone): void {
    this.#alive.syncDirAsync(dir, done);
  }

  get #alive(): FileSystem {
    if (!this.#isAlive()) throw new Error('a dead process touches files');
    return this.#files;
  }
}
