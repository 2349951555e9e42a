/**
 * Measures the machine's own stalls: the longest gap between two clock reads of a polling thread, with one thread per
 * core. On a shared machine other guests take the cores away, which bounds any server's worst latency.
 */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';

export async function longestStandstillMs(durationMs: number): Promise<number> {
  const threads = Array.from({ length: availableParallelism() }, () => longestGapMs(durationMs));
  return Math.max(...(await Promise.all(threads)));
}

function longestGapMs(durationMs: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL('standstill-worker.ts', import.meta.url), { workerData: durationMs });
    worker.once('message', resolve);
    worker.once('error', reject);
  });
}
