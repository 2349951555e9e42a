/** What all parts of the transport share. */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { PeerHandler } from '#server/peers/peer-transport.ts';
import type { Dialer } from './dialer.ts';
import type { PeerIdentity } from './headers.ts';
import type { PeerMetrics } from './peer-metrics.ts';
import type { PeerTiming } from './timing.ts';

export interface PeerLimits {
  /** How many messages may wait on one channel to one peer. */
  readonly streamMessagesMax: number;
  /** How large the messages that wait on one channel to one peer may be, roughly. */
  readonly streamBytesMax: number;
  readonly pipelineMessagesMax: number;
  /** Concurrent pipeline requests to one peer. */
  readonly pipelineConnections: number;
  /** Limit on remembered members that have sent a request but are not peers yet. */
  readonly remotesMax: number;
  /** Limit on the total size of the pipeline messages being received. */
  readonly postedBytesMax: number;
  /** Snapshots being received at a time. */
  readonly snapshotsReceivedMax: number;
}

export const DEFAULT_LIMITS: PeerLimits = {
  streamMessagesMax: 4096,
  streamBytesMax: 64 << 20,
  pipelineMessagesMax: 64,
  pipelineConnections: 4,
  remotesMax: 64,
  postedBytesMax: 256 << 20,
  snapshotsReceivedMax: 4,
};

export interface PeerContext {
  readonly self: PeerIdentity;
  readonly dialer: Dialer;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: PeerMetrics;
  readonly timing: PeerTiming;
  readonly limits: PeerLimits;
  readonly handler: PeerHandler;
  /** Once true, the handler must not be called. */
  isStopped(): boolean;
}
