/** Two waits of a start. Both reject with the signal's reason. */
import type { Clock } from '#core/ports/clock.ts';
import type { PeerCalls } from '#server/peers/peer-transport.ts';
import { abortable } from '#server/sleep.ts';

/** Yields to the event loop, so that probes and signals are handled during long work. */
export async function nextIteration(clock: Clock, signal: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => clock.soon(resolve));
  signal.throwIfAborted();
}

/**
 * Runs `ask`, and closes `calls` afterwards. An abort makes the calls fail as if the peers were down. That must decide
 * nothing, so the result of `ask` is then dropped, and `ask` must not change any file itself.
 */
export async function askPeers<T>(
  calls: PeerCalls,
  signal: AbortSignal,
  ask: (calls: PeerCalls) => Promise<T>,
): Promise<T> {
  try {
    return await abortable(ask(calls), signal);
  } finally {
    calls.close();
  }
}
