/** The server state that the health endpoints read, and the metrics that they record. */

import type { Clock } from '#core/ports/clock.ts';
import { endsWithin } from '#server/sleep.ts';

export interface HealthSource {
  /** Names of the active alarms of all members, such as NOSPACE or CORRUPT. */
  alarms(): readonly string[];
  hasLeader(): boolean;
  isLearner(): boolean;
  /** Rejects when a read of one key from local state fails. */
  serializableRead(): Promise<unknown>;
  /** Rejects when a linearizable read of one key fails. */
  linearizableRead(): Promise<unknown>;
}

export interface HealthMetrics {
  /** Records the result of a /health request. */
  health(isHealthy: boolean): void;
  /** The result of one check of /livez or /readyz. */
  check(type: 'livez' | 'readyz', name: string, isHealthy: boolean): void;
}

/** Settles like `work`, or rejects after `timeoutMs` with the same text as etcd. */
export async function withTimeout(clock: Clock, timeoutMs: number, work: Promise<unknown>): Promise<void> {
  if (!(await endsWithin(clock, timeoutMs, work))) throw new Error('context deadline exceeded');
}
