/** Timeouts and intervals of the peer transport, in milliseconds. */

export interface PeerTiming {
  /** Timeout for resolving a name. The resolver waits 5 s for each dead name server before it asks the next. */
  readonly lookupMs: number;
  /** Timeout for the TCP connection to one address. As in etcd, a member uses its election timeout plus a second. */
  readonly dialMs: number;
  /** Timeout for the TLS handshake of a dial. */
  readonly handshakeMs: number;
  /** Idle timeout of an incoming stream (raft-read-timeout). */
  readonly readMs: number;
  /** A connection is closed if a write makes no progress for this long (raft-write-timeout). */
  readonly writeMs: number;
  /** Link heartbeat interval: a third of the shortest read timeout that a peer can have, regardless of `readMs`. */
  readonly heartbeatMs: number;
  /** Between two dials of a stream. */
  readonly redialMs: number;
  readonly probeMs: number;
  /** Timeout for the response to a request, from the time at which its connection is established. */
  readonly responseMs: number;
  /** Idle timeout of a snapshot transfer, on both sides. It is long, because the receiver may be waiting for its disk. */
  readonly snapshotStallMs: number;
  /** As responseMs, for a snapshot: the receiver has to sync it. */
  readonly snapshotResponseMs: number;
  /** Time for queued messages to drain when a peer is removed or the transport stops. */
  readonly lingerMs: number;
}

export const DEFAULT_TIMING: PeerTiming = {
  lookupMs: 30_000,
  dialMs: 2000,
  handshakeMs: 10_000,
  readMs: 5000,
  writeMs: 5000,
  heartbeatMs: 5000 / 3,
  redialMs: 100,
  probeMs: 4000,
  responseMs: 5000,
  snapshotStallMs: 30_000,
  snapshotResponseMs: 600_000,
  lingerMs: 500,
};
