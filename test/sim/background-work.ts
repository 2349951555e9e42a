/** Settings that make a few clients and keys exercise the write queues and the storage thread. */
import type { Knobs } from './plan.ts';

/** The plans of lower seeds must not change, because found-by.json names them. */
export const BACKGROUND_SEED_MIN = 10_000;

export function backgroundWorkOf(seed: number): Pick<Knobs, 'hasStorageThread' | 'writeWindowBytes'> {
  if (seed < BACKGROUND_SEED_MIN) return {};
  return { hasStorageThread: seed % 11 < 5, ...(seed % 13 < 4 && { writeWindowBytes: 64 }) };
}
