/**
 * Tracks the files that a start creates before it has accepted the data directory. A refused start removes them, so
 * that it leaves the directory as it was.
 *
 * Invariant: a database is removed only if this start created it empty, and has not changed the WAL since.
 */
import { join } from 'node:path';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';
import { LOCK_FILE } from '#adapters/storage/directory-lock.ts';
import type { DataDirectory } from './data-directory.ts';
import { removeIfThere } from '#adapters/storage/atomic-files.ts';

export class StartTraces {
  readonly #directory: DataDirectory;
  readonly #hadFiles: boolean;
  /** Innermost first. */
  #dirs: string[];
  #paths: string[];
  #emptyDatabase: string[] = [];

  /** Call before the directory is locked, which creates files. */
  constructor(directory: DataDirectory) {
    const { files, dataDir, memberDir, databaseDir } = directory;
    this.#directory = directory;
    this.#hadFiles = files.exists(databaseDir) && files.list(databaseDir).length > 0;
    this.#dirs = this.#missing(databaseDir, memberDir, dataDir);
    this.#paths = this.#missing(join(databaseDir, `${DATABASE_FILE}-lock`), join(memberDir, LOCK_FILE));
  }

  /** Call before the database is opened, which creates it and its guard if they are missing. */
  beforeOpen(): void {
    const { databaseDir } = this.#directory;
    this.#emptyDatabase = this.#missing(join(databaseDir, DATABASE_FILE), join(databaseDir, FORMAT_1_FILE));
  }

  /** Call when the database is closed after a failure, before a repair may put another one in its place. */
  removeEmptyDatabase(): void {
    const paths = this.#emptyDatabase.splice(0);
    if (paths.length > 0 && this.#hasData()) this.#removeFiles(paths);
  }

  /** The start changes the data, so its files stay. */
  keep(): void {
    this.#dirs = [];
    this.#paths = [];
    this.#emptyDatabase = [];
  }

  /** Call with the database closed and the member's locks held. */
  remove(): void {
    const { files } = this.#directory;
    if (!this.#hasData()) return;
    this.#removeFiles(this.#paths);
    for (const dir of this.#dirs) if (files.exists(dir) && files.list(dir).length === 0) files.removeDir(dir);
  }

  /** A directory without data is left alone: another process may be waiting for its lock to initialize it. */
  #hasData(): boolean {
    return this.#hadFiles || this.#directory.hasWal();
  }

  #missing(...paths: string[]): string[] {
    return paths.filter((path) => !this.#directory.files.exists(path));
  }

  #removeFiles(paths: readonly string[]): void {
    for (const path of paths) removeIfThere(this.#directory.files, path);
  }
}
