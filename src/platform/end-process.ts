/**
 * Ends this process where a call of the file system may hang: on a mounted folder, for example, whose server is gone. process.exit() waits
 * for the threads that make such calls, and so perhaps for ever.
 */
import type { Worker } from 'node:worker_threads';

const LOOK_MS = 2;

const threads = new Set<Worker>();
process.on('worker', (thread) => {
  threads.add(thread);
  thread.once('exit', () => threads.delete(thread));
});

/** At once, whatever hangs. */
export function endProcess(exitCode: number): never {
  if (isIdle() || process.execve === undefined) process.exit(exitCode);
  // What listens for the end writes the last lines of the log.
  process.emit('exit', exitCode);
  // Another program in the place of this one is the only way without those threads that leaves the exit code to us. A signal would not do
  // either: process 1 of a container cannot kill itself.
  const { NODE_OPTIONS: _ours, ...environment } = process.env;
  // By this name Linux finds it even where its file was removed since.
  const program = process.platform === 'linux' ? '/proc/self/exe' : process.execPath;
  return process.execve(
    program,
    [process.execPath, '--disable-sigusr1', '--eval', `process.exit(${exitCode})`],
    environment,
  );
}

/** When nothing is under way any more. Whoever calls it ends the process some other way if that takes too long. */
export async function endWhenIdle(exitCode: number): Promise<never> {
  for (const thread of threads) void thread.terminate();
  while (!isIdle()) await new Promise((resolve) => void setTimeout(resolve, LOOK_MS));
  process.exit(exitCode);
}

/** No other thread of ours runs, and this one waits for no file. */
function isIdle(): boolean {
  return threads.size === 0 && !process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq'));
}
