/** What all client listeners share: the memory budget, and the record of refusals. */
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import type { Clock } from '#core/ports/clock.ts';
import { MEMORY_BUDGET_BYTES_MAX, MemoryBudget } from '#server/callers/memory-budget.ts';
import { LIMITS, Refusals } from '#server/callers/refusals.ts';

/** The share of available memory that slow clients and large responses may occupy. */
const MEMORY_BUDGET_SHARE = 0.25;

export interface ClientLimits {
  readonly held: MemoryBudget;
  readonly refusals: Refusals;
}

export function clientLimits(
  clock: Clock,
  logger: RootLogger,
  registry: MetricRegistry,
  memoryBytes: number,
): ClientLimits {
  const refusals = new Refusals(logger.child('limits'), () => clock.monotonicMs());
  const budgetBytes = Math.min(MEMORY_BUDGET_BYTES_MAX, memoryBytes * MEMORY_BUDGET_SHARE);
  const held = new MemoryBudget(clock, budgetBytes, refusals, memoryBytes);
  const help = 'Requests that a limit refused, and connections that it closed.';
  const refused = registry.counters('quorate_client_refusals_total', help, ['limit']);
  for (const limit of LIMITS) refused.with(limit).collect(() => refusals.count(limit));
  registry
    .gauge('quorate_client_memory_bytes', 'Memory that requests and responses in progress occupy.')
    .collect(() => held.total);
  return { held, refusals };
}
