import { setTimeout as sleep } from 'node:timers/promises';

/** The default timeout for anything that must happen. It only ends a hang, so it outlasts any stall of a busy machine. */
export const WAIT_MS = 30_000;

/**
 * Waits until `condition` is true; an exception counts as false. For hooks and helpers, where expect.poll is
 * unavailable.
 */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = WAIT_MS,
): Promise<void> {
  const deadlineMs = Date.now() + timeoutMs;
  let last: unknown;
  for (;;) {
    try {
      if (await condition()) return;
      last = undefined;
    } catch (error) {
      last = error;
    }
    if (Date.now() > deadlineMs) throw new Error(`not within ${timeoutMs} ms: ${what}`, { cause: last });
    await sleep(50);
  }
}

/** Repeats `attempt` until it does not throw, and returns its result. */
export async function eventually<T>(what: string, attempt: () => Promise<T>, timeoutMs = WAIT_MS): Promise<T> {
  const results: T[] = [];
  await until(what, async () => results.push(await attempt()) > 0, timeoutMs);
  return results[0] as T;
}

/**
 * Lets sockets within this process deliver what was sent, where no event marks the arrival. It counts event-loop
 * iterations: after a stall, a single sleep would end before any socket is read.
 */
export async function settle(): Promise<void> {
  for (let i = 0; i < 30; i++) await sleep(1);
}
