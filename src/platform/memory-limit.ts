import { totalmem } from 'node:os';

/** The memory available to this process: the container's limit, or the machine's total memory. */
export function memoryLimitBytes(): number {
  // Without a limit, constrainedMemory() is 0 or more than the machine has.
  return Math.min(process.constrainedMemory() || Infinity, totalmem());
}
