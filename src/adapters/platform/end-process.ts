/**
 * Ends the process even if a file system call hangs, for example on a network mount whose server is gone.
 * process.exit() waits for the threads that make such calls, possibly forever.
 */
import { existsSync } from 'node:fs';
import type { Worker } from 'node:worker_threads';
import { hasNativeWork } from '#core/base/native-work.ts';

const POLL_MS = 2;

const threads = new Set<Worker>();
process.on('worker', (thread) => {
  threads.add(thread);
  thread.once('exit', () => threads.delete(thread));
});

/** Ends the process at once, even if threads hang. */
export function endProcess(exitCode: number): never {
  if (isIdle() || process.execve === undefined) process.exit(exitCode);
  // The exit listeners flush the last log lines.
  process.emit('exit', exitCode);
  // execve is the only way to get rid of hung threads and still choose the exit code. A signal would not work either,
  // because process 1 of a container cannot kill itself.
  const { NODE_OPTIONS: _ours, ...environment } = process.env;
  // This path works on Linux even if the executable has been deleted.
  const program = process.platform === 'linux' ? '/proc/self/exe' : process.execPath;
  return process.execve(
    program,
    [process.execPath, '--disable-sigusr1', '--eval', `process.exit(${exitCode})`],
    environment,
  );
}

/**
 * Runs this process's command again under the same PID, so that no supervisor is needed. Exits with `exitCode` if that is
 * impossible, for example because an upgrade has removed the program.
 */
export function restartProcess(exitCode: number): never {
  const [, script = '', ...args] = process.argv;
  if (process.execve === undefined || ![process.execPath, script].every(existsSync)) return endProcess(exitCode);
  process.emit('exit', 0);
  return process.execve(process.execPath, [process.execPath, ...process.execArgv, script, ...args], process.env);
}

/** Exits once no thread or file operation is running. The caller must set its own deadline. */
export async function endWhenIdle(exitCode: number): Promise<never> {
  for (const thread of threads) void thread.terminate();
  while (!isIdle()) await new Promise((resolve) => void setTimeout(resolve, POLL_MS));
  process.exit(exitCode);
}

/** Whether no worker thread is running and no file operation is pending. */
function isIdle(): boolean {
  if (threads.size > 0 || hasNativeWork()) return false;
  return !process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq'));
}
