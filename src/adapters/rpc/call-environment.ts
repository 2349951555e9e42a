/** The dispatcher's state and dependencies that all open calls share. */

import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Caller } from '#server/callers/caller.ts';
import type { Refusals } from '#server/callers/refusals.ts';
import type { LimitedLogger } from '#server/limited-logger.ts';
import type { DeadlineWheel } from './deadline-wheel.ts';
import type { LeaderMonitor } from './leader-monitor.ts';
import type { RpcMetrics } from './rpc-metrics.ts';
import type { RpcTracer } from './rpc-tracer.ts';

/** The member state that the admission checks read. */
export interface AdmissionState {
  hasLeader(): boolean;
  isLearner(): boolean;
  /** Whether the member refuses clients because its disk is stalled or its WAL is deleted. Default: never. */
  isUnavailable?(): boolean;
  isWalDeleted?(): boolean;
}

export interface CallEnvironment {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Under overload every call is slow, and logging each would take a quarter of the capacity. */
  readonly slowCallLogger: LimitedLogger;
  readonly refusals: Refusals;
  readonly metrics: RpcMetrics;
  /** undefined: calls are not traced. */
  readonly tracer: RpcTracer | undefined;
  readonly member: AdmissionState;
  readonly deadlines: DeadlineWheel;
  readonly leaderMonitor: LeaderMonitor;
  /** Unary calls and range streams that take longer are logged; Infinity = never. */
  readonly warnUnaryMs: number;
  /** The user of a slow call that has ended before its handler identified it. Empty if there is none. */
  readonly userOf: (caller: Caller) => string;
  /** Called when a handler throws an unexpected error. The client receives Internal. */
  readonly onPanic: (error: unknown) => void;
  /** Throws WireError or EtcdError for a request that must not be decoded. */
  readonly checkRequest: (path: string, request: Uint8Array) => void;
}
