/** Finds the commands that a message prints, and runs them as printed. */
import { shellWord } from '#core/base/shell-word.ts';
import { runCommand } from '../../support/run-command.ts';
import type { Command } from '../../support/server-process.ts';
import { ensure } from './ledger.ts';

export const DISMISS: RegExp = /quorate backups \S+ --dismiss GENERATION/g;
export const GENERATION: RegExp = /\bg\d{8}-\w+-\w+/g;
export const BEGIN_ANEW: RegExp = /quorate backups \S+ --begin-anew/g;
export const MKDIR: RegExp = /(?<=`)mkdir [^`\n]+/g;

export async function runPrinted({ file, args }: Command, printed: string): Promise<void> {
  const script = printed.replace(/^quorate/, () => [file, ...args].map(shellWord).join(' '));
  const { exitCode, out, error } = await runCommand({ kind: 'quorate', file: 'sh', args: ['-c'] }, `exec ${script}`);
  ensure(exitCode === 0, `the advice \`${printed}\` fails: ${error}${out}`);
}
