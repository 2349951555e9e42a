/**
 * Handles the signals that end the process. The launcher installs the handlers before it loads the program, because
 * process 1 of a container does not receive signals that have no handler. The program has its own copy of this module,
 * which replaces the launcher's handlers.
 */
import { ignoresHangup } from './nohup.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export type EndSignal = (typeof SIGNALS)[number];

/** The default, until there is something to shut down gracefully. */
let end = (_signal: EndSignal): void => process.exit(0);

// This listener is never removed, so commands survive the signal too.
if (ignoresHangup()) process.on('SIGHUP', () => {});

const listeners = SIGNALS.filter((signal) => signal !== 'SIGHUP' || !ignoresHangup()).map((signal) => {
  const before = process.listeners(signal);
  const listener = (): void => end(signal);
  // Add before removing. Removing the last listener would drop a signal that has arrived but is not delivered yet.
  process.on(signal, listener);
  for (const earlier of before) process.off(signal, earlier);
  return { signal, listener };
});

/** Makes `run` responsible for ending the process. It is called for each signal. */
export function onEndSignal(run: (signal: EndSignal) => void): void {
  end = run;
}

/** Restores the default action, immediate termination, which is expected of a command in a terminal. */
export function leaveEndSignals(): void {
  for (const { signal, listener } of listeners) process.off(signal, listener);
}
