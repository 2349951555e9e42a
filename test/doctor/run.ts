/** Runs a command in a process of its own, so that it does not stall the proxies of other rounds. */
import { execFile } from 'node:child_process';
import { withoutEtcdVariables } from '../../scripts/cluster/member-process.ts';
import type { CommandResult } from '../support/run-subcommand.ts';

const TIMEOUT_MS = 180_000;

export function run([file = '', ...args]: readonly string[]): Promise<CommandResult> {
  return new Promise((resolve) => {
    execFile(file, args, { env: withoutEtcdVariables(), timeout: TIMEOUT_MS }, (failure, out, error) => {
      const exitCode = failure === null ? 0 : typeof failure.code === 'number' ? failure.code : -1;
      resolve({ exitCode, out, error });
    });
  });
}
