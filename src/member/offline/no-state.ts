/** A directory with an empty database and no WAL, as a failed first start or join leaves it. */
export class NoStateError extends Error {
  constructor(dataDir: string) {
    super(`${dataDir} holds no state: its database is empty, and it has no WAL`);
  }
}
