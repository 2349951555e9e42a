/** The file is not a database, or is damaged. */
export class DatabaseError extends Error {
  override readonly name = 'DatabaseError';
}
