import type { Table } from '../../mvcc/backend.ts';

/** Stored bytes failed verification. They were not used. */
export class DamagedDataError extends Error {
  override readonly name = 'DamagedDataError';

  constructor(table: Table, fault: string) {
    super(`the database is damaged in table ${table}: ${fault}`);
  }
}
