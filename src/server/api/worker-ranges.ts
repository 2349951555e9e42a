/** Offloads long ranges to reader threads. */
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { RangeRequest } from '#core/gen/rpc.ts';
import type { RangeTask } from '#core/mvcc/range-task.ts';
import { scanEnd } from '#core/mvcc/live-scan.ts';
import type { Caller } from '../callers/caller.ts';
import type { Server } from '../core.ts';
import { LONG_RANGE_KEYS, type WorkerResponse } from '../state/readers.ts';
import type { ReadAdmission } from './read-admission.ts';

/** Replaces LONG_RANGE_KEYS while each key may cost a disk read. */
const COLD_RANGE_KEYS = 16;
/** Replaces LONG_RANGE_KEYS while another range is being read. Below kube-apiserver's page of 500. */
const PAGE_KEYS = 256;

export type WorkerRangeDeps = Pick<Server, 'jobs' | 'logger' | 'readers' | 'store'>;

interface StoreState {
  readonly store: { readonly keyCount: number };
  readonly storage?: { readonly isCold: boolean } | undefined;
  readonly rangeGate?: { readonly isWarming: boolean } | undefined;
}

/** The size from which a short range goes to a reader thread too. */
export function earlyOffloadKeys(
  { store, storage, rangeGate }: StoreState,
  admission: Pick<ReadAdmission, 'hasFreeSlot' | 'isIdle'>,
): number {
  // A short range must not queue behind long ones.
  if (!admission.hasFreeSlot) return Infinity;
  if (storage?.isCold === true || rangeGate?.isWarming === true) return COLD_RANGE_KEYS;
  // Under writes, one client gets its pages sooner from the main thread: each commit empties a thread's block cache.
  if (admission.isIdle) return Infinity;
  // A smaller store has not started its reader threads.
  return store.keyCount > LONG_RANGE_KEYS ? PAGE_KEYS : Infinity;
}

/** Whether the range is slow to read. A count at the current revision is not; a count at a past revision is. */
export function isLong(
  { store, readers }: Pick<Server, 'readers' | 'store'>,
  request: RangeRequest,
  earlyKeys = Infinity,
): boolean {
  const { key, rangeEnd, limit, countOnly, revision } = request;
  const keysMin = Math.min(readers?.keysMin ?? LONG_RANGE_KEYS, earlyKeys);
  if (limit > 0 && limit < keysMin) return false;
  if (countOnly && (revision <= 0 || revision === store.currentRev)) return false;
  return store.isAbove(key, scanEnd(key, rangeEnd), keysMin);
}

/** Call before a range goes to a reader thread. undefined: it may begin at once. See RangeGate. */
export function awaitGate(
  server: Pick<Server, 'rangeGate' | 'readers' | 'storage' | 'store'>,
  caller: Caller,
  request: RangeRequest,
): Promise<void> | undefined {
  const { rangeGate, storage } = server;
  // The main thread reads cached pages sooner than a thread starts.
  if (rangeGate?.isWarming !== true && storage?.isCold !== true) return undefined;
  const readsValues = !request.keysOnly && !request.countOnly;
  return rangeGate?.wait(caller, rangeGate.isWarming && readsValues && isLong(server, request, PAGE_KEYS));
}

/** Calls `makeTask` for the task once a slot is free. undefined: the caller must read the range on the main thread. */
export async function readInWorker(
  { jobs, logger, readers }: WorkerRangeDeps,
  admission: ReadAdmission,
  caller: Caller,
  makeTask: () => RangeTask | undefined,
  mayChunk = false,
): Promise<WorkerResponse | undefined> {
  try {
    return await admission.runInWorker(
      caller,
      () => {
        const range = makeTask();
        return range && readers?.begin(range);
      },
      mayChunk,
    );
  } catch (error) {
    if (error instanceof EtcdError) throw error;
    if (jobs.isStopped) throw etcdError('Stopped');
    logger.error('a reader thread failed to read a range; retrying on the main thread', { error: messageOf(error) });
    return undefined;
  }
}
