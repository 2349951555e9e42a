/** What all client listeners share: the memory pool, and the record of refusals. */
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { LIMITS, Refusals } from '#server/callers/refusals.ts';
import type { WriteLimit } from '#server/callers/response-permit.ts';
import { RevisionPermit } from '#server/callers/revision-permit.ts';
import type { MemoryPlan } from '#server/memory-plan.ts';

export interface ClientLimits {
  readonly pool: MemoryPool;
  readonly refusals: Refusals;
}

export function clientLimits(
  clock: Clock,
  logger: RootLogger,
  registry: MetricRegistry,
  plan: MemoryPlan,
): ClientLimits {
  const refusals = new Refusals(logger.child('limits'), () => clock.monotonicMs());
  const pool = new MemoryPool(clock, plan.poolBytes, refusals);
  const help = 'Requests that a limit refused, and connections that it closed.';
  const refused = registry.counters('quorate_client_refusals_total', help, ['limit']);
  const ages = registry.gauges('quorate_client_refusal_age_seconds', "Time since a limit's last refusal.", ['limit']);
  for (const limit of LIMITS) ages.with(limit).collect(() => refusals.ageMs(limit) / 1000);
  for (const limit of LIMITS) refused.with(limit).collect(() => refusals.count(limit));
  registry
    .gauge('quorate_client_memory_bytes', 'Memory that requests and responses in progress occupy.')
    .collect(() => pool.usedBytes - pool.standing.usedBytes);
  return { pool, refusals };
}

/** Charges the watchers to the pool, and makes those that are behind wait for memory like large reads. */
export function shareWithWatches(pool: MemoryPool, hub: WatchHub, limit: WriteLimit): void {
  const watches = pool.standing.charge();
  const claimant = {
    connection: hub,
    get cancelled() {
      return !hub.behind;
    },
  };
  hub.memory = {
    get isExhausted() {
      return !pool.admitsWatch;
    },
    get space() {
      const totalBytes = pool.watchLimitBytes;
      return { freeBytes: totalBytes - pool.standing.usedBytes, totalBytes };
    },
    get isShort() {
      return pool.events.isFull;
    },
    whenAvailable: (resume) => {
      pool.events.enqueue(1, claimant, (permit) => {
        permit.release();
        resume();
      });
    },
    setWatchBytes: (bytes) => watches.resize(bytes),
    largeRevision: new RevisionPermit(pool, limit),
  };
}
