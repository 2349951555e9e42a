/**
 * A member's data directory: its paths, its markers and its state. The server and the offline commands both use it,
 * so that they agree on what the files mean.
 *
 * Invariants:
 * - Nothing is cached, because `quorate keep-history` writes a marker while the member runs.
 * - A change of a marker is atomic, and durable when the call returns. Only `running` is not synced.
 * - Only ENOENT means that a marker is absent. Any other failure throws, because it proves nothing.
 */
import { join } from 'node:path';
import { codeOf } from '#core/base/thrown.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { LogPosition } from '#core/raft/types.ts';
import { readFileBytes, writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import type { Marker } from './marker.ts';
import { ALL, MARKERS, type MarkerName, type Markers, type MarkerValues } from './markers.ts';
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import { findOwnDatabase, type OwnDatabase } from '../../migrate/own-database.ts';
import { incomingMetadata } from '../../snapshot/incoming-snapshot.ts';
import { isGuard } from '#adapters/storage/bbolt/guard.ts';
import { presentSegments } from '#adapters/storage/wal/recovery.ts';
import {
  ETCD_DATABASE_FILE,
  FORMAT_1_FILE,
  FORMAT_1_MIGRATION_MARKER,
  FORMAT_1_SNAPSHOT_METADATA,
  MIGRATION_MARKER,
  SNAPSHOT_FILES,
  companionsOf,
  SNAPSHOT_METADATA,
  UPGRADE_FILE,
} from '#adapters/storage/database-files.ts';

export interface DataPaths {
  readonly dataDir: string;
  /** Empty or missing: inside the data directory. */
  readonly walDir?: string | undefined;
}

/** What the names and sizes of the files, the guards and the markers say. The database and the WAL are not read for it. */
export interface DirectoryState {
  readonly hasDatabaseDir: boolean;
  readonly hasWal: boolean;
  /** The file that holds quorate's database. */
  readonly database: OwnDatabase | undefined;
  /** The size of that file. */
  readonly databaseBytes: number | undefined;
  /** A file of storage format 1 or of an interrupted upgrade exists. */
  readonly needsUpgrade: boolean;
  /** The guard counts as `none`. */
  readonly etcdDatabase: 'none' | 'empty-file' | 'data';
  /** A migration from etcd was interrupted. */
  readonly isMigrating: boolean;
  /** A leader's snapshot that is stored completely. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** Also counts incomplete snapshots, and databases that were being built. */
  readonly hasSnapshotFiles: boolean;
  readonly markers: Markers;
}

export const MEMBER_DIR = 'member';
const DIR_MODE = 0o700;
const MARKER_NAMES = Object.keys(MARKERS) as MarkerName[];

export class DataDirectory {
  readonly files: FileSystem;
  readonly dataDir: string;
  readonly memberDir: string;
  /** Holds the databases and the snapshots. storage/database-files.ts names them. */
  readonly databaseDir: string;
  readonly walDir: string;

  /** Touches no file. */
  constructor(files: FileSystem, { dataDir, walDir = '' }: DataPaths) {
    this.files = files;
    this.dataDir = dataDir;
    this.memberDir = join(dataDir, MEMBER_DIR);
    this.databaseDir = join(this.memberDir, 'snap');
    this.walDir = walDir || join(this.memberDir, 'wal');
  }

  create(): void {
    this.files.makeDir(this.databaseDir, DIR_MODE);
  }

  /** Changes nothing. Throws if there is a database of each storage format, which no start leaves behind. */
  inspect(skipped: readonly MarkerName[] = []): DirectoryState {
    const { files, databaseDir } = this;
    const hasDatabaseDir = files.exists(databaseDir);
    const names = hasDatabaseDir ? files.list(databaseDir) : [];
    const database = findOwnDatabase(files, databaseDir);
    const ofUpgrade = [
      UPGRADE_FILE,
      ...companionsOf(UPGRADE_FILE),
      FORMAT_1_MIGRATION_MARKER,
      FORMAT_1_SNAPSHOT_METADATA,
    ];
    return {
      hasDatabaseDir,
      hasWal: this.hasWal(),
      database,
      databaseBytes: database && files.sizeOf(join(databaseDir, database)),
      needsUpgrade: database === FORMAT_1_FILE || names.some((name) => ofUpgrade.includes(name)),
      etcdDatabase: this.#etcdDatabase(),
      isMigrating: names.includes(MIGRATION_MARKER) || names.includes(FORMAT_1_MIGRATION_MARKER),
      snapshot: this.storedSnapshot(),
      hasSnapshotFiles: names.some((name) => SNAPSHOT_FILES.test(name)),
      markers: this.readMarkers(skipped),
    };
  }

  hasWal(): boolean {
    return presentSegments(this.files, this.walDir).length > 0;
  }

  storedSnapshot(): SnapshotMetadata | undefined {
    const { files, databaseDir } = this;
    const file = [FORMAT_1_SNAPSHOT_METADATA, SNAPSHOT_METADATA].find((name) => files.exists(join(databaseDir, name)));
    return file === undefined ? undefined : incomingMetadata(files, databaseDir, file);
  }

  readMarkers(skipped: readonly MarkerName[] = []): Markers {
    const names = MARKER_NAMES.filter((name) => !skipped.includes(name));
    return Object.fromEntries(names.map((name) => [name, this.read(name)]));
  }

  /** For a directory that is still being built: the writes are not atomic as a group. */
  writeMarkers(markers: Markers): void {
    for (const name of MARKER_NAMES) if (markers[name] !== undefined) this.write(name, markers[name]);
  }

  read<Name extends MarkerName>(name: Name): MarkerValues[Name] | undefined {
    const path = this.#pathOf(name);
    try {
      const size = this.files.sizeOf(path);
      // An empty file is not opened: root may have created `authoritative`, which the member then may not read.
      const hasContent = size > 0 && name !== 'running';
      const text = !hasContent ? '\0'.repeat(size) : Buffer.from(readFileBytes(this.files, path)).toString();
      return MARKERS[name].decode(text, path);
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return undefined;
      throw error;
    }
  }

  write<Name extends MarkerName>(name: Name, value: MarkerValues[Name]): void {
    const { files } = this;
    const path = this.#pathOf(name);
    const bytes = Buffer.from(MARKERS[name].encode(value));
    if (name !== 'running') return writeFileAtomic(files, path, bytes);
    // Setting the length needs no free block.
    const file = files.open(path, files.exists(path) ? 'write' : 'create');
    try {
      file.truncate(bytes.length);
    } finally {
      file.close();
    }
  }

  remove(name: MarkerName): void {
    const path = this.#pathOf(name);
    if (!this.files.exists(path)) return;
    this.files.remove(path);
    if (name !== 'running') this.files.syncDir(this.memberDir);
  }

  /** Not durable. It does not block if the disk hangs, and resolves even if the removal fails. */
  removeInBackground(name: MarkerName): Promise<void> {
    return new Promise((resolve) => this.files.removeAsync(this.#pathOf(name), () => resolve()));
  }

  /** Access to one marker, for the class that maintains it. */
  marker<Name extends MarkerName>(name: Name): Marker<MarkerValues[Name]> {
    return { read: () => this.read(name), write: (value) => this.write(name, value), remove: () => this.remove(name) };
  }

  /** Withholds the member's vote. `discardedEnd`: the end of an intact log that the member gives up. */
  markRolledBack(rollbackTerm: number, discardedEnd?: LogPosition): void {
    this.write('rejoining', { isCertain: true, rollbackTerm, discardedEnd });
  }

  /** Records an operator's choice of this history. Returns whether the member had stopped because of a conflict. */
  keepHistory(): boolean {
    const { files } = this;
    const [diverged, authoritative] = [this.#pathOf('diverged'), this.#pathOf('authoritative')];
    const hadStopped = files.exists(diverged);
    if (hadStopped) files.rename(diverged, authoritative);
    else if (!files.exists(authoritative)) files.open(authoritative, 'create').close();
    files.syncDir(this.memberDir);
    return hadStopped;
  }

  /** Records an operator's choice of this data over whatever the backup holds. It begins a new history there. */
  chooseOverBackup(formerIds?: readonly string[]): void {
    this.write('backupHistory', { began: 'chosen', formerIds });
    this.write('superseded', ALL);
  }

  #etcdDatabase(): DirectoryState['etcdDatabase'] {
    const path = join(this.databaseDir, ETCD_DATABASE_FILE);
    if (!this.files.exists(path) || isGuard(this.files, path)) return 'none';
    return this.files.sizeOf(path) === 0 ? 'empty-file' : 'data';
  }

  #pathOf(name: MarkerName): string {
    return join(this.memberDir, MARKERS[name].file);
  }
}
