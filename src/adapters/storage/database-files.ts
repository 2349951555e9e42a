/**
 * The names of the database and snapshot files in `member/snap`. Operators keep copies there, such as `quorate-2.mdb.bak`,
 * so a file is deleted only by its exact name, never by a prefix or a suffix.
 */

/** The database, in storage format 2. */
export const DATABASE_FILE = 'quorate-2.mdb';
/** The database in storage format 1, or the guard that replaces it. */
export const FORMAT_1_FILE = 'quorate.mdb';
/** The result of an upgrade from format 1. It is complete once the guard has replaced the file of format 1. */
export const UPGRADE_FILE = 'upgrade.mdb';
/** The database of a leader's snapshot while it is being built. */
export const BUILT_SNAPSHOT_FILE = 'taken.mdb';
/** Names the leader's snapshot that awaits installation. It is written last, so that snapshot's file is complete. */
export const SNAPSHOT_METADATA = 'incoming.v2.meta';
export const FORMAT_1_SNAPSHOT_METADATA = 'incoming.meta';
/** The database that the last repair has set aside or replaced. */
export const DAMAGED_FILE = 'damaged.mdb';
/** That database, between the renames that replace it. */
export const REPLACED_FILE = 'replaced.mdb';
/** etcd's database, or the guard that replaces it. */
export const ETCD_DATABASE_FILE = 'db';
/** The result of a migration from etcd while it is being built. */
export const IMPORT_FILE = 'import.mdb';
/**
 * Marks a migration in progress, and contains the name of the directory that receives the original data. It exists from
 * before the WAL is copied until everything has been set aside.
 */
export const MIGRATION_MARKER = 'import.v2.aside';
export const FORMAT_1_MIGRATION_MARKER = 'import.aside';
/** Says that the result of `to-etcd` is complete, unless it is the guard. It contains the cluster version. */
export const TO_ETCD_MARKER = 'to-etcd.done';

/** Matches a leader's snapshot, of quorate or of etcd, and a database that is being built. */
export const SNAPSHOT_FILES = /^(incoming|import|taken)|\.snap\.db$/;

/** A replaced database that may hold data that no other member has. */
export function keptFile(number: number): string {
  return `kept-${number}.mdb`;
}
/** What a start needs beside quorate's database: the format guard, and a snapshot that awaits installation. */
export const GUARD_AND_SNAPSHOT_FILES = /^(quorate\.mdb|incoming.*\.(db|mdb|meta))$/;
/** A start modifies these in place, so a copy of the directory must not link them. */
export const LMDB_FILES = /\.mdb$/;
/** A start creates these again. */
export const UNFINISHED_FILES = /\.tmp$|-lock$|^import\./;

/** A copy of the state that is being written for a client or by `to-etcd`. */
export const TEMPORARY_SNAPSHOT_FILES = /^(\d+|to-etcd)\.snapshot\.tmp$/;
/** A leader's snapshot and its temporary files, in any release. */
export const INCOMING_FILES = /^incoming((-\d+)?\.(db|mdb|v2\.mdb)|(\.v2)?\.meta)(\.tmp)?(-lock)?(\.removed)?$/;
/** etcd's snapshot files. */
export const ETCD_SNAPSHOT_FILES = /^[0-9a-f]{16}(-[0-9a-f]{16}\.snap|\.snap\.db)$/;

/** The lock files and temporary files of the database `name`. Only earlier releases create `.replaced`. */
export function companionsOf(name: string): string[] {
  return ['-lock', '.tmp', '.tmp-lock', '-probe', '.replaced'].map((suffix) => `${name}${suffix}`);
}

/** Whether only quorate uses the file, and it is neither a database with data nor the format guard. */
export function isAuxiliaryFile(name: string): boolean {
  const markers = [MIGRATION_MARKER, FORMAT_1_MIGRATION_MARKER];
  const names = [
    IMPORT_FILE,
    BUILT_SNAPSHOT_FILE,
    ...markers,
    ...[DATABASE_FILE, FORMAT_1_FILE, IMPORT_FILE, BUILT_SNAPSHOT_FILE].flatMap(companionsOf),
    ...[ETCD_DATABASE_FILE, TO_ETCD_MARKER, ...markers].map((written) => `${written}.tmp`),
  ];
  if (names.includes(name) || INCOMING_FILES.test(name) || TEMPORARY_SNAPSHOT_FILES.test(name)) return true;
  return name.endsWith('.tmp') && ETCD_SNAPSHOT_FILES.test(name.slice(0, -'.tmp'.length));
}
