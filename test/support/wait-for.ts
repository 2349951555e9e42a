import { vi } from 'vitest';
import { WAIT_MS } from './until.ts';

/** Repeats `attempt` until it does not throw. Replaces vi.waitFor, whose default timeout is 1 s and cannot be set. */
export function waitFor<T>(attempt: () => T | Promise<T>, intervalMs = 10): Promise<T> {
  return vi.waitFor(attempt, { timeout: WAIT_MS, interval: intervalMs });
}
