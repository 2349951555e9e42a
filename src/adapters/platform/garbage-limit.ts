/**
 * Keeps garbage within its share of the memory plan. V8 does not know the container's limit for buffers, and its
 * collection falls behind when the machine is busy. A forced collection pauses the member, so it is the last resort.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Clock } from '#core/ports/clock.ts';
import type { MemoryPlan } from '#server/memory-plan.ts';
import { anonymousMemoryBytes } from './memory-limit.ts';

/** Below this share of the memory, V8 alone decides. */
const CROWDED_SHARE = 2 / 3;
/** The checks assume that a member allocates no faster than this. */
const BYTES_PER_MS = 500_000;
const POLL_MS_MAX = 1000;

export interface Heap {
  /** Objects and buffers, live or not. */
  usedBytes(): number;
  /** All memory of the process that the kernel cannot evict. */
  processBytes(): number;
  collect(): void;
}

export interface GarbageLimit {
  /** An extra check, for an event-loop iteration that allocates much. */
  readonly check: () => void;
  readonly close: () => void;
}

export function limitGarbage(clock: Clock, { totalBytes, consumers }: MemoryPlan, heap: Heap = v8Heap()): GarbageLimit {
  // The other half may accrue between two checks.
  const growthBytesMax = consumers.garbage / 2;
  const pollMs = Math.min(growthBytesMax / BYTES_PER_MS, POLL_MS_MAX);
  let lowestBytes = Infinity;
  const check = (): void => {
    const usedBytes = heap.usedBytes();
    lowestBytes = Math.min(lowestBytes, usedBytes);
    if (usedBytes - lowestBytes > growthBytesMax && heap.processBytes() > totalBytes * CROWDED_SHARE) {
      heap.collect();
      lowestBytes = heap.usedBytes();
    }
  };
  const poll = (): void => {
    check();
    cancel = clock.after(pollMs, poll);
  };
  let cancel = clock.after(pollMs, poll);
  return { check, close: () => cancel() };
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
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  setFlagsFromString('--no-expose-gc');
  return () => {
    gc();
    // Another thread frees the buffers, and the next collection waits for it.
    gc({ type: 'minor' });
  };
}
