/**
 * Preloaded into the server's process (--import). Monitors its event loop and garbage collections, and reports over the
 * IPC channel on request. The server is unaware of it.
 */
import { openSync, readSync } from 'node:fs';
import { constants, monitorEventLoopDelay, PerformanceObserver } from 'node:perf_hooks';
import type { LoopFigures, LoopProbeRequest } from './loop-probe-client.ts';

/** A pause may be overstated by this much, because it can begin anywhere between two samples. */
const RESOLUTION_MS = 1;
const NS_PER_MS = 1e6;

const schedstat = openSchedstat();
const statBytes = Buffer.alloc(128);
const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
let collectionMaxMs = 0;
let fullCollections = 0;
let cpuWaitedMs = 0;
/** The timer's last run, the main thread's CPU wait until then, and the longest iteration excluding CPU wait. */
const iteration = { atMs: 0, waitedMs: 0, ownMaxMs: 0 };
new PerformanceObserver((list) => {
  for (const entry of list.getEntries()) {
    collectionMaxMs = Math.max(collectionMaxMs, entry.duration);
    const { detail } = entry as { readonly detail?: { readonly kind: number } };
    if (detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR) fullCollections++;
  }
}).observe({ entryTypes: ['gc'] });

process.on('message', (request: LoopProbeRequest) => {
  if (request === 'reset') {
    delay.enable();
    delay.reset();
    collectionMaxMs = 0;
    cpuWaitedMs = cpuWaitMs();
    watchIterations();
    process.send?.({});
    return;
  }
  const measured = delay.count > 0;
  const figures: LoopFigures = {
    maxMs: measured ? delay.max / NS_PER_MS : 0,
    p99Ms: measured ? delay.percentile(99) / NS_PER_MS : 0,
    ownMaxMs: iteration.ownMaxMs,
    collectionMaxMs,
    fullCollections,
    cpuWaitMs: cpuWaitMs() - cpuWaitedMs,
  };
  process.send?.(figures);
});

let isWatching = false;

function watchIterations(): void {
  iteration.atMs = performance.now();
  iteration.waitedMs = cpuWaitMs();
  iteration.ownMaxMs = 0;
  if (isWatching) return;
  isWatching = true;
  setInterval(() => {
    const [nowMs, waitedMs] = [performance.now(), cpuWaitMs()];
    iteration.ownMaxMs = Math.max(iteration.ownMaxMs, nowMs - iteration.atMs - (waitedMs - iteration.waitedMs));
    iteration.atMs = nowMs;
    iteration.waitedMs = waitedMs;
  }, RESOLUTION_MS).unref();
}

/** The main thread's total CPU wait; 0 if the kernel does not count it. */
function cpuWaitMs(): number {
  if (schedstat === undefined) return 0;
  const length = readSync(schedstat, statBytes, 0, statBytes.length, 0);
  return Number(statBytes.toString('latin1', 0, length).split(' ')[1]) / NS_PER_MS;
}

function openSchedstat(): number | undefined {
  try {
    return openSync(`/proc/self/task/${process.pid}/schedstat`, 'r');
  } catch {
    return undefined;
  }
}

// The probe must not keep the process alive.
process.channel?.unref();
