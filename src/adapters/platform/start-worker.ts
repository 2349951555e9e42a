/**
 * Starts worker threads safely under an address-space limit (`ulimit -v`, systemd's LimitAS). V8 aborts the whole process when it cannot
 * reserve a new thread's memory, so the reservation is kept small and the free address space is checked first.
 */
import { readFileSync } from 'node:fs';
import { Worker, type WorkerOptions } from 'node:worker_threads';

const MIB = 1024 ** 2;
/** V8's default on x64 is 512 MiB for each thread. The largest worker has less than 1 MiB of source. */
const CODE_RANGE_MIB = 32;
/** The code range, the stack, and room for the heap to grow. */
const WORKER_BYTES = 128 * MIB;

export interface StartWorkerOptions extends WorkerOptions {
  /** Address space that must remain for other uses. For threads that the server can do without. */
  readonly headroomBytes?: number;
}

/** Throws if the thread cannot be started. */
export function startWorker(url: URL, { headroomBytes = 0, ...options }: StartWorkerOptions = {}): Worker {
  const neededBytes = WORKER_BYTES + headroomBytes;
  const freeBytes = freeAddressSpaceBytes();
  if (freeBytes < neededBytes) {
    throw new Error(
      `cannot start a worker thread: it needs ${neededBytes / MIB} MiB of address space and ` +
        `${Math.floor(freeBytes / MIB)} MiB are free; raise the limit (ulimit -v, or LimitAS in a systemd unit)`,
    );
  }
  return new Worker(url, {
    ...options,
    resourceLimits: { codeRangeSizeMb: CODE_RANGE_MIB, ...options.resourceLimits },
  });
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
