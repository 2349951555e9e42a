/** The names of the database files in `member/snap`. */

/** The database, in storage format 2. */
export const DATABASE_FILE = 'quorate-2.mdb';
/** The database in storage format 1, or the guard that replaces it. */
export const FORMAT_1_FILE = 'quorate.mdb';
