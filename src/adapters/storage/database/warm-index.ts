/** Loads the index into the page cache before a start, so that the first requests do not wait for the disk. */
import { type PrefetchStep, prefetchTables } from '../lmdb/table-prefetch.ts';

/** The most urgent first: the start reads the journal, every write reads `cur`, and a value is found through `rev`. */
const STEPS: readonly PrefetchStep[] = [
  { tables: ['journal', 'runs', 'cur'], withValues: true },
  { tables: ['rev'], withValues: false },
  { tables: ['hist', 'leaseKeys'], withValues: true },
];
/** After this time the start continues, and the rest is read in the background. */
const WAIT_MS = 750;
/** The read pages must not evict each other. */
const MEMORY_SHARE = 1 / 4;
const BYTES_MAX = 1024 ** 3;

export function warmIndex(path: string, availableMemoryBytes: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, WAIT_MS);
    void prefetchTables(path, STEPS, Math.min(availableMemoryBytes * MEMORY_SHARE, BYTES_MAX), signal).finally(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}
