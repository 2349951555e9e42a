/**
 * Starts worker threads safely under an address-space limit (`ulimit -v`, systemd's LimitAS). V8 aborts the whole process when it cannot
 * reserve a new thread's memory, so the reservation is kept small and the free address space is checked first.
 */
import { readFileSync } from 'node:fs';
import { Worker, type WorkerOptions } from 'node:worker_threads';

const MIB = 1024 ** 2;
/** V8's minimum. Its default on x64 is 512 MiB for each thread, but the largest worker has less than 1 MiB of source. */
const CODE_RANGE_MIB = 64;
/** The code range, V8's dispatch table of 256 MiB, the stack, and room for the heap to grow. */
const WORKER_BYTES = 416 * MIB;
/** An optional thread leaves room for a necessary one, and for the process to grow. */
const HEADROOM_BYTES = WORKER_BYTES + 128 * MIB;

/** A thread reserves its memory after the constructor has returned, so /proc may not show these yet. */
const starting = new Set<Worker>();

export interface StartWorkerOptions extends WorkerOptions {
  /** Marks a thread that the server can do without. */
  readonly isOptional?: boolean;
}

/** Throws if the thread cannot be started. */
export function startWorker(url: URL, { isOptional = false, ...options }: StartWorkerOptions = {}): Worker {
  const neededBytes = WORKER_BYTES + (isOptional ? HEADROOM_BYTES : 0);
  const freeBytes = Math.max(0, freeAddressSpaceBytes() - starting.size * WORKER_BYTES);
  if (freeBytes < neededBytes) {
    throw new Error(
      `cannot start a worker thread: it needs ${neededBytes / MIB} MiB of address space and ` +
        `${Math.floor(freeBytes / MIB)} MiB are free; raise the limit (ulimit -v, or LimitAS in a systemd unit)`,
    );
  }
  const worker = new Worker(url, {
    ...options,
    resourceLimits: { codeRangeSizeMb: CODE_RANGE_MIB, ...options.resourceLimits },
  });
  starting.add(worker);
  for (const event of ['online', 'exit']) worker.once(event, () => starting.delete(worker));
  return worker;
}

/** Infinity if there is no limit, or /proc does not report one. */
function freeAddressSpaceBytes(): number {
  const limitBytes = procNumber('limits', /^Max address space\s+(\d+)/m);
  if (limitBytes === undefined) return Infinity;
  return limitBytes - (procNumber('status', /^VmSize:\s+(\d+) kB/m) ?? 0) * 1024;
}

function procNumber(file: string, pattern: RegExp): number | undefined {
  try {
    const digits = pattern.exec(readFileSync(`/proc/self/${file}`, 'latin1'))?.[1];
    return digits === undefined ? undefined : Number(digits);
  } catch {
    return undefined;
  }
}
