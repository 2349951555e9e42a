/** Where a subcommand writes: whole lines, without the line end. */
export interface Output {
  out(text: string): void;
  error(line: string): void;
}
