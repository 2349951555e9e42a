/** A violated invariant. */
export class Violation extends Error {
  override readonly name = 'Violation';
  /** A short name for the invariant. Shrinking keeps it the same. */
  readonly rule: string;

  constructor(rule: string, message: string) {
    super(`${rule}: ${message}`);
    this.rule = rule;
  }

  /** Wraps any other exception, which indicates a bug in the simulator. */
  static of(error: unknown): Violation {
    if (error instanceof Violation) return error;
    return new Violation('simulator', error instanceof Error ? (error.stack ?? error.message) : String(error));
  }
}

export function require(condition: boolean, rule: string, message: () => string): asserts condition {
  if (!condition) throw new Violation(rule, message());
}
