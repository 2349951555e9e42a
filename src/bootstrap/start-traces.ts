/** Tracks the files that a start creates before it has accepted the data directory, to remove them on a refusal. */
import { join } from 'node:path';
import type { FileSystem } from '../ports/file-system.ts';
import { LOCK_FILE } from '../storage/directory-lock.ts';
import { walExists } from '../storage/wal/open.ts';

/** Database files that are empty, or hold only what another file also holds. */
const MADE = /^quorate(-2)?\.mdb/;

export class StartTraces {
  readonly #files: FileSystem;
  readonly #walDir: string;
  readonly #databaseDir: string;
  /** Each directory's contents before the start, outermost first; undefined for a directory that did not exist. */
  readonly #before: ReadonlyMap<string, ReadonlySet<string> | undefined>;
  readonly #kept = new Set<string>();

  constructor(files: FileSystem, dirs: readonly string[], walDir: string) {
    this.#files = files;
    this.#walDir = walDir;
    this.#databaseDir = dirs.at(-1) ?? '';
    this.#before = new Map(dirs.map((dir) => [dir, files.exists(dir) ? new Set(files.list(dir)) : undefined]));
  }

  /**
   * Exempts the present database files from removal. They may hold the only copy of the data: a migration has created
   * them, or the process that held the lock before.
   */
  keepDatabases(): void {
    for (const name of this.#files.list(this.#databaseDir)) this.#kept.add(name);
  }

  /** Call only while the log is unchanged, with the databases closed and the directory still locked. */
  remove(): void {
    // Leave a directory without data alone: another process may be waiting for the lock to initialize it.
    const hadDatabase = (this.#before.get(this.#databaseDir)?.size ?? 0) > 0;
    if (!hadDatabase && !walExists({ fs: this.#files, dir: this.#walDir })) return;
    for (const [dir, names] of [...this.#before].reverse()) {
      const made = this.#files.list(dir).filter((name) => names?.has(name) !== true && !this.#kept.has(name));
      for (const name of made.filter((each) => each === LOCK_FILE || MADE.test(each)))
        this.#files.remove(join(dir, name));
      if (names === undefined && this.#files.list(dir).length === 0) this.#files.removeDir(dir);
    }
  }
}
