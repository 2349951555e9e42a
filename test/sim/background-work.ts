/** Settings that make a few clients and keys exercise the write queues, the storage thread and the missed watch events. */
import type { Knobs } from './plan.ts';

/** The plans of lower seeds must not change, because found-by.json names them. */
export const BACKGROUND_SEED_MIN = 10_000;

/** For the other seeds, the index holds 64 events in blocks of 16. */
const MISSED_EVENT_BYTES = [0, 512, 512, 1024, 1024, 2048, 2048, 2048, 1 << 20, 1 << 20];

export function backgroundWorkOf(
  seed: number,
): Pick<Knobs, 'hasStorageThread' | 'writeWindowBytes' | 'missedEventBytes'> {
  if (seed < BACKGROUND_SEED_MIN) return {};
  return {
    hasStorageThread: seed % 11 < 5,
    ...(seed % 13 < 4 && { writeWindowBytes: 64 }),
    missedEventBytes: MISSED_EVENT_BYTES[seed % 17] ?? 8192,
  };
}
