/** Runs docker, kind and kubectl in the repository's root. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

export const repo = join(import.meta.dirname, '../..');

/** A failure that the user sees as a message, without a stack. */
export class CommandFailed extends Error {}

/** Returns the command's output. Throws CommandFailed with that output if it fails. */
export function run(command: string, args: readonly string[]): string {
  const { status, error, stdout, stderr } = spawnSync(command, args, { cwd: repo, encoding: 'utf8' });
  if (status === 0) return stdout.trim();
  throw new CommandFailed(`${command} ${args.join(' ')}: ${error?.message ?? `${stdout}${stderr}`.trim()}`);
}

/** Runs the command with its output on the terminal. */
export function show(command: string, args: readonly string[]): void {
  const { status, error } = spawnSync(command, args, { cwd: repo, stdio: 'inherit' });
  if (status !== 0) throw new CommandFailed(`${command} ${args.join(' ')}: ${error?.message ?? `exit code ${status}`}`);
}

export function succeeds(command: string, args: readonly string[]): boolean {
  return spawnSync(command, args, { cwd: repo, stdio: 'ignore' }).status === 0;
}
