/** Reads of compacted revisions fail, and no others do. */
import type { History } from '../history.ts';
import { hold, shown } from './violation.ts';

/** Returns the number of historical reads that were checked. */
export function checkCompactions({ operations, compactions }: History): number {
  let reads = 0;
  for (const operation of operations) {
    const { request, result, error, callMs } = operation;
    if (request.kind !== 'range' || request.revision === undefined) continue;
    const { revision, serializable = false } = request;
    reads++;
    if (result !== undefined && !serializable) {
      const before = compactions.find((one) => one.revision > revision && one.returnMs < callMs);
      hold(before === undefined, 'compacted revision was served', () => `${shown(operation)} after ${shown(before)}`);
    }
    if (error?.includes('has been compacted') === true) {
      const isAsked = compactions.some((one) => one.revision > revision);
      hold(isAsked, 'unrequested compaction', () => shown(operation));
    }
  }
  return reads;
}
