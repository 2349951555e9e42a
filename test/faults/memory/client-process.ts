/**
 * Runs clients in a process of their own. A worker thread would do, but one that ends with open connections can spin
 * forever in Node's cleanup.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';

export interface ClientProcess {
  /** Rejects if the process has failed by itself. */
  readonly ended: Promise<void>;
  /** The clients end after their calls in progress. */
  readonly finish: () => void;
  readonly close: () => void;
}

export interface Parent<Input, Report> {
  readonly input: Input;
  /** Aborted by finish(). */
  readonly ending: AbortSignal;
  readonly report: (report: Report) => void;
}

export function startClients(module: URL, input: object, onReport: (report: never) => void): ClientProcess {
  const child = fork(module, { serialization: 'advanced' }).on('message', (report) => onReport(report as never));
  // The process may have ended already.
  const send = (message: object): void => void child.send(message, () => {});
  send(input);
  const ended = once(child, 'close').then(([code, signal]) => {
    if (code !== 0 && !child.killed) throw new Error(`${module.pathname} has ended with ${code ?? signal}`);
  });
  return { ended, finish: () => send({}), close: () => void child.kill('SIGKILL') };
}

/** The body of a module that startClients() runs. */
export async function runClients<Input, Report extends string | object>(
  body: (parent: Parent<Input, Report>) => Promise<unknown>,
): Promise<void> {
  process.once('disconnect', () => process.exit(1));
  const ending = new AbortController();
  const input = await new Promise<Input>((resolve) => {
    process.once('message', (message) => {
      process.once('message', () => ending.abort());
      resolve(message as Input);
    });
  });
  let sent = Promise.resolve<unknown>(undefined);
  const report = (message: Report): void => void (sent = new Promise((resolve) => process.send?.(message, resolve)));
  await body({ input, ending: ending.signal, report });
  await sent;
  process.exit();
}
