import { messageOf } from '#core/base/thrown.ts';

/** The WAL cannot be used as it is; the message says which file, where, and why. */
export class WalError extends Error {
  override readonly name: string = 'WalError';
}

/** A file has damage that no crash can explain. */
export class WalCorruptError extends WalError {
  override readonly name = 'WalCorruptError';
  readonly path: string;
  readonly offset: number;

  constructor(path: string, offset: number, why: string) {
    super(`WAL file ${path} is corrupt at offset ${offset}: ${why}`);
    this.path = path;
    this.offset = offset;
  }
}

/** A file cannot be opened, or read from `offset` on. The cause is the system error. */
export class WalUnreadableError extends WalError {
  override readonly name = 'WalUnreadableError';
  readonly path: string;
  readonly offset: number;

  constructor(path: string, offset: number, cause: unknown) {
    super(`a WAL file is unreadable at offset ${offset}: ${messageOf(cause)}`, { cause });
    this.path = path;
    this.offset = offset;
  }
}

/** Whether the error names the place at which a file's usable records end. */
export function isBadRecord(error: unknown): error is WalCorruptError | WalUnreadableError {
  return error instanceof WalCorruptError || error instanceof WalUnreadableError;
}

/** A write or sync failed. The state on disk is unknown, so the log rejects all writes until it is reopened. */
export class WalFailedError extends WalError {
  override readonly name = 'WalFailedError';
}

/** The message for a WAL that holds the entries after `startIndex` through `lastIndex`, from which the database cannot continue. */
export function walMisfit(
  dir: string,
  startIndex: number,
  lastIndex: number | undefined,
  appliedIndex: number | undefined,
): string {
  return `the WAL in ${dir} does not fit the database: it holds entries ${startIndex + 1} to ${lastIndex}, the database is at ${appliedIndex}`;
}
