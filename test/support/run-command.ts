import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { killAtExit, withoutEtcdVariables } from '../../scripts/cluster/member-process.ts';
import type { CommandResult } from './run-subcommand.ts';
import type { Command } from './server-process.ts';

/** Only ends a hang. */
const TIMEOUT_MS = 180_000;

export interface WatchedCommand extends Command {
  /** Receives each line of stderr at once. */
  readonly onProgress?: (line: string) => void;
}

/** Runs a subcommand of any build, such as a release, as a process. Rejects if a signal ends it. */
export async function runCommand(command: WatchedCommand, ...words: readonly string[]): Promise<CommandResult> {
  const { file, args, onProgress } = command;
  const child = spawn(file, [...args, ...words], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: withoutEtcdVariables(),
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  killAtExit(child);
  let error = '';
  createInterface(child.stderr).on('line', (line) => {
    error += `${line}\n`;
    onProgress?.(line);
  });
  const [out] = await Promise.all([text(child.stdout), once(child, 'close')]);
  if (child.exitCode === null) throw new Error(`quorate ${words.join(' ')} ended by ${child.signalCode}: ${error}`);
  return { exitCode: child.exitCode, out, error };
}

/** Like runCommand, but the command must succeed. Resolves to stdout. */
export async function commandOutput(command: Command, ...words: readonly string[]): Promise<string> {
  const { exitCode, out, error } = await runCommand(command, ...words);
  if (exitCode !== 0) throw new Error(`quorate ${words.join(' ')} failed: ${error}${out}`);
  return out;
}
