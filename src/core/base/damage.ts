/** Stored bytes failed verification. They were not used. */
export class DamagedDataError extends Error {
  override readonly name = 'DamagedDataError';
  readonly fault: string;

  /** `table` is undefined if the fault is in the structure of the file. */
  constructor(table: string | undefined, fault: string, options?: ErrorOptions) {
    super(`the database is damaged${table === undefined ? '' : ` in table ${table}`}: ${fault}`, options);
    this.fault = fault;
  }
}

/** Whether `error` or one of its causes is a DamagedDataError. */
export function isDamage(error: unknown): boolean {
  return error instanceof DamagedDataError || (error instanceof Error && isDamage(error.cause));
}
