import { runSubcommand } from '#tools/cli/run-subcommand.ts';
import { directoryAccess } from '#member/offline/offline-member.ts';

export interface CommandResult {
  readonly exitCode: number;
  /** The joined lines of stdout and of stderr. */
  readonly out: string;
  readonly error: string;
}

/** `quorate ARGS`, within this process. */
export async function runQuorate(...args: readonly string[]): Promise<CommandResult> {
  const out: string[] = [];
  const errors: string[] = [];
  const output = { out: (text: string) => out.push(text), error: (line: string) => errors.push(line) };
  const exitCode = await runSubcommand(args, output, () => Promise.resolve(directoryAccess));
  return { exitCode, out: out.join('\n'), error: errors.join('\n') };
}

/** Like runQuorate, but the command must succeed. Resolves to stdout. */
export async function quorateOutput(...args: readonly string[]): Promise<string> {
  const { exitCode, out, error } = await runQuorate(...args);
  if (exitCode !== 0) throw new Error(`quorate ${args.join(' ')} failed: ${error}`);
  return out;
}
