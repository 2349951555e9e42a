import { spawn, type ChildProcess } from 'node:child_process';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { processPart } from './bundle-parts.ts';

/** The child shares no pipe with this process, so a reader of this one's output never waits for the child. */
const STDIO = ['ignore', 'ignore', 'ignore', 'ipc'] as const;

/** Runs a worker's script as a child process with a message channel. `here` and `file` are as for workerUrl(). */
export function startProcess(here: string, file: string, argument: string): ChildProcess {
  const part = here.endsWith('.ts') ? undefined : processPart(basename(file, '.ts'), STDIO.length);
  const script = part ? ['--input-type=module', '--eval', part.loader] : [fileURLToPath(new URL(file, here))];
  return spawn(process.execPath, ['--disable-sigusr1', ...script, argument], {
    stdio: [...STDIO, part?.fd ?? 'ignore'],
    serialization: 'advanced',
    env: { ...process.env, NODE_OPTIONS: undefined },
  });
}
