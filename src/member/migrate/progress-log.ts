/** Logs the progress of a long conversion at a fixed interval. */
import type { Logger } from '#core/ports/logger.ts';
import type { FillProgress } from '#adapters/storage/bbolt/fill-database.ts';

const PROGRESS_MS = 2000;

export function progressLog(logger: Logger, monotonicMs: () => number, message: string): FillProgress {
  let nextMs = monotonicMs() + PROGRESS_MS;
  return (share) => {
    if (monotonicMs() < nextMs) return;
    nextMs = monotonicMs() + PROGRESS_MS;
    logger.info(message, { percent: Math.floor(share * 100) });
  };
}
