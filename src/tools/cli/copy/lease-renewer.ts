/** Keeps the leases of a copy alive while it is written and verified. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CopyRequest } from '../../copy/request.ts';
import type { LiveCluster } from '../undo/live-cluster.ts';

const POLL_MS = 200;
const CONCURRENT_RENEWALS = 64;

export async function withRenewals<T>(
  cluster: LiveCluster,
  body: (keepAlive: CopyRequest['keepAlive']) => Promise<T>,
): Promise<T> {
  const leases = new Map<bigint, { readonly intervalMs: number; dueMs: number }>();
  const ended = new AbortController();
  const renew = async (): Promise<void> => {
    while (await sleep(POLL_MS, true, { signal: ended.signal }).catch(() => false)) {
      const due = leases.entries().filter(([, { dueMs }]) => dueMs <= performance.now() && !ended.signal.aborted);
      const work = async (): Promise<void> => {
        for (const [id, lease] of due) {
          const startMs = performance.now();
          // A failed renewal stays due. If the lease ends, the verification misses its keys.
          await cluster.renewLease(id).then(
            () => (lease.dueMs = startMs + lease.intervalMs),
            () => {},
          );
        }
      };
      await Promise.all(Array.from({ length: CONCURRENT_RENEWALS }, work));
    }
  };
  const renewing = renew();
  try {
    // The first renewal is due at once, because an earlier run may have granted the lease.
    return await body((id, ttlSeconds) => leases.set(id, { intervalMs: (ttlSeconds * 1000) / 3, dueMs: 0 }));
  } finally {
    ended.abort();
    await renewing;
  }
}
