/** Reports the memory plan: in the log at the start, and as metrics beside each consumer's use. */
import { getHeapStatistics } from 'node:v8';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { anonymousMemoryBytes } from '#adapters/platform/memory-limit.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { CONSUMERS, type Consumer, type MemoryPlan } from '#server/memory-plan.ts';
import type { LocalMember } from '../local-member.ts';

export function logMemoryPlan(logger: Logger, { availableBytes, totalBytes, consumers }: MemoryPlan): void {
  const entries = CONSUMERS.map((name): [string, number] => [`${name}-bytes`, consumers[name]]);
  logger.info('memory plan', { 'available-bytes': availableBytes, ...Object.fromEntries(entries) });
  if (totalBytes <= availableBytes) return;
  logger.warn('the member has too little memory, and load may get it killed: raise the limit', {
    'available-bytes': availableBytes,
    'needed-bytes': totalBytes,
  });
}

export function collectMemoryMetrics(
  registry: MetricRegistry,
  plan: MemoryPlan,
  member: LocalMember,
  pool: MemoryPool,
): void {
  registry
    .gauge('quorate_memory_limit_bytes', "The memory limit, or else the machine's memory.")
    .collect(() => plan.availableBytes);
  registry
    .gauge('quorate_memory_anonymous_bytes', 'Resident memory that the kernel cannot evict.')
    .collect(anonymousMemoryBytes);
  const planned = registry.gauges('quorate_memory_planned_bytes', 'Memory that each consumer may use.', ['consumer']);
  for (const name of CONSUMERS) planned.with(name).collect(() => plan.consumers[name]);

  const { buffer } = member.state;
  const measures = new Map<Consumer, () => number>([
    ['runtime', () => getHeapStatistics().total_physical_size],
    ['write-buffer', () => buffer.bytes + buffer.flushingBytes],
    ['raft-log', () => member.raft.logBytes],
    ['pending-writes', () => member.server.proposals.bytes],
    ['watch-index', () => member.hub.stats.missedBytes],
    // The permit of a request includes its proposal.
    ['clients', () => Math.max(0, pool.usedBytes - member.server.proposals.bytes)],
  ]);
  const help = 'Memory that each consumer uses. "unaccounted" is the rest of the anonymous memory.';
  const used = registry.gauges('quorate_memory_used_bytes', help, ['consumer']);
  for (const [name, measure] of measures) used.with(name).collect(measure);
  used.with('unaccounted').collect(() => {
    const restBytes = [...measures.values()].reduce((rest, measure) => rest - measure(), anonymousMemoryBytes());
    // Memory that is reserved counts as used before it is resident.
    return Math.max(0, restBytes);
  });
}
