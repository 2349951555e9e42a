/** Where a subcommand writes: whole lines, without the line end. */
export interface Output {
  out(text: string): void;
  error(line: string): void;
  /** For a long output: resolves once the reader has taken it. Rejects if it cannot be written. */
  readonly drained?: () => Promise<void>;
}
