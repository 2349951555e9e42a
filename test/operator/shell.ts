/**
 * Runs one machine's commands in one process, because loading the program costs more than most commands do. program.ts
 * bundles this file with the sources.
 */
import { leaveEndSignals } from '#adapters/platform/end-signals.ts';
import { directoryAccess } from '#member/offline/offline-member.ts';
import { runSubcommand } from '#tools/cli/run-subcommand.ts';

/** A command's output, and then its exit status. */
export type ShellMessage = string | number;

/** In place of the child process in which a command checks the backup's destination. */
export async function runNested(words: readonly string[]): Promise<{ out: string; problem?: string }> {
  let [out, problem] = ['', ''];
  const output = { out: (text: string) => (out += text), error: (line: string) => (problem += line) };
  return (await runSubcommand(words, output, () => Promise.resolve(directoryAccess))) === 0
    ? { out }
    : { out, problem };
}

export function serveCommands(): false {
  leaveEndSignals();
  const send = (message: ShellMessage): void => void process.send?.(message);
  process.on('message', (words: string[]) => {
    void runSubcommand(words, { out: send, error: send }, () => Promise.resolve(directoryAccess)).then(send);
  });
  return false;
}
