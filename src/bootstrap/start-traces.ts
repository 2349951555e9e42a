/** What a start makes in a data directory before it knows whether it may serve that: it goes again where the data are refused. */
import { join } from 'node:path';
import type { FileSystem } from '../ports/file-system.ts';
import { LOCK_FILE } from '../storage/directory-lock.ts';
import { walExists } from '../storage/wal/open.ts';

/** Files that are empty, or have nothing that another file does not have. */
const MADE = /^quorate\.mdb/;

export class StartTraces {
  readonly #files: FileSystem;
  readonly #walDir: string;
  readonly #databaseDir: string;
  /** By directory, the outer ones first, that of the database last; undefined for one that was not there. */
  readonly #before: ReadonlyMap<string, ReadonlySet<string> | undefined>;

  constructor(files: FileSystem, dirs: readonly string[], walDir: string) {
    this.#files = files;
    this.#walDir = walDir;
    this.#databaseDir = dirs.at(-1) ?? '';
    this.#before = new Map(dirs.map((dir) => [dir, files.exists(dir) ? new Set(files.list(dir)) : undefined]));
  }

  /** Only while the log is as it was. The databases must be closed, the directory still locked. */
  remove(): void {
    // Where there are no data, another process may wait for the lock and make some.
    const hadDatabase = (this.#before.get(this.#databaseDir)?.size ?? 0) > 0;
    if (!hadDatabase && !walExists({ fs: this.#files, dir: this.#walDir })) return;
    for (const [dir, names] of [...this.#before].reverse()) {
      const made = this.#files.list(dir).filter((name) => names?.has(name) !== true);
      for (const name of made.filter((each) => each === LOCK_FILE || MADE.test(each)))
        this.#files.remove(join(dir, name));
      if (names === undefined && this.#files.list(dir).length === 0) this.#files.removeDir(dir);
    }
  }
}
