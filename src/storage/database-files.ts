/** The names of the database and snapshot files in `member/snap`. */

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
/** The database that the last repair has replaced. Only a salvage reads it. */
export const DAMAGED_FILE = 'damaged.mdb';
