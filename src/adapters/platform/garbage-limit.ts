/**
 * Keeps garbage within its share of the memory plan. V8 does not know the container's limit for buffers, and its
 * collection falls behind when the machine is busy. A forced collection pauses the member, so it is the last resort.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import type { Clock } from '#core/ports/clock.ts';
import type { MemoryPlan } from '#server/memory-plan.ts';
import { anonymousMemoryBytes } from './memory-limit.ts';

/** Below this share of the memory, V8 alone decides. It is low, because malloc rarely returns what small buffers have taken. */
const CROWDED_SHARE = 1 / 2;
/** The rest is for the garbage's share, socket buffers, and the writes that arrive meanwhile. */
const FULL_SHARE = 0.8;
/** The checks assume that a member allocates no faster than this. */
const BYTES_PER_MS = 500_000;
const POLL_MS_MAX = 1000;
/** A worker thread's garbage, as a share of the main thread's. It counts towards the thread's own entry in the plan. */
const THREAD_SHARE = 1 / 8;
const THREAD_LIMIT = 'quorate-thread-garbage-bytes';

export interface Heap {
  /** Objects and buffers, live or not. */
  usedBytes(): number;
  /** All memory of the process that the kernel cannot evict. */
  processBytes(): number;
  collect(): void;
}

export interface GarbageLimit {
  /** Receives the share of the memory that the process uses, at each poll. */
  onUse?: (share: number) => void;
  /** An extra check, for an event-loop iteration that allocates much. */
  readonly check: () => void;
  /** Whether the process is near its limit. If it seems so, this collects the garbage and looks again. */
  readonly isFull: () => boolean;
  readonly close: () => void;
}

/** Also limits the worker threads that start afterwards. */
export function limitGarbage(clock: Clock, { totalBytes, consumers }: MemoryPlan, heap: Heap = v8Heap()): GarbageLimit {
  // A restore sets its own limit within a server's.
  const outerBytes = getEnvironmentData(THREAD_LIMIT);
  setEnvironmentData(THREAD_LIMIT, consumers.garbage * THREAD_SHARE);
  // The other half may accrue between two checks.
  const growthBytesMax = consumers.garbage / 2;
  const check = growthCheck(heap, growthBytesMax, () => heap.processBytes() > totalBytes * CROWDED_SHARE);
  const stop = poll(clock, growthBytesMax, () => {
    check();
    limit.onUse?.(heap.processBytes() / totalBytes);
  });
  const seemsFull = (): boolean => heap.processBytes() > totalBytes * FULL_SHARE;
  const limit: GarbageLimit = {
    check,
    isFull: () => {
      if (!seemsFull()) return false;
      heap.collect();
      return seemsFull();
    },
    close: () => {
      stop();
      setEnvironmentData(THREAD_LIMIT, outerBytes);
    },
  };
  return limit;
}

/**
 * For a worker thread, in which V8 would leave 64 MB of buffers. Its heap is small, and an idle thread cannot react when
 * memory becomes short, so it always collects. Call the result when work begins, and what that returns when it ends.
 */
export function limitThreadGarbage(clock: Clock, heap: Heap = v8Heap()): (() => () => void) | undefined {
  const growthBytesMax = getEnvironmentData(THREAD_LIMIT) as number | undefined;
  if (growthBytesMax === undefined) return undefined;
  const check = growthCheck(heap, growthBytesMax, () => true);
  return () => {
    check();
    return poll(clock, growthBytesMax, check);
  };
}

function growthCheck(heap: Heap, growthBytesMax: number, isNeeded: () => boolean): () => void {
  let lowestBytes = Infinity;
  return () => {
    const usedBytes = heap.usedBytes();
    lowestBytes = Math.min(lowestBytes, usedBytes);
    if (usedBytes - lowestBytes <= growthBytesMax || !isNeeded()) return;
    heap.collect();
    lowestBytes = heap.usedBytes();
  };
}

/** Returns the function that ends the polling. */
function poll(clock: Clock, growthBytesMax: number, check: () => void): () => void {
  const pollMs = Math.min(growthBytesMax / BYTES_PER_MS, POLL_MS_MAX);
  const again = (): void => {
    check();
    cancel = clock.after(pollMs, again);
  };
  let cancel = clock.after(pollMs, again);
  return () => cancel();
}

function v8Heap(): Heap {
  let collect: (() => void) | undefined;
  return {
    usedBytes: () => {
      const { used_heap_size: objectBytes, external_memory: bufferBytes } = getHeapStatistics();
      return objectBytes + bufferBytes;
    },
    processBytes: anonymousMemoryBytes,
    collect: () => (collect ??= exposeCollector())(),
  };
}

function exposeCollector(): () => void {
  // The flag stays set, because another thread may be between these two lines.
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  return () => {
    gc();
    // Another thread frees the buffers, and the next collection waits for it.
    gc({ type: 'minor' });
  };
}
