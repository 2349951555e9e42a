/** What the operator asks `quorate copy` to do, and the interfaces through which it reads and writes. */
import type { Cluster, History } from '../undo/history.ts';

export interface Source extends Pick<History, 'read'> {
  /** Whether it is a running cluster, which can be read at NOW. */
  readonly isLive: boolean;
  currentRevision(): Promise<number>;
  /** The granted TTL in seconds; undefined if the lease has ended. */
  leaseTtl(id: bigint): Promise<number | undefined>;
}

export interface Destination extends Pick<Cluster, 'read' | 'commit' | 'currentRevision'>, Pick<Source, 'leaseTtl'> {
  leaseKeys(id: bigint): Promise<Uint8Array[]>;
  /** With an ID of 0, the cluster chooses one. Succeeds if the lease exists. */
  grantLease(id: bigint, ttlSeconds: number): Promise<bigint>;
}

export interface CopyRequest {
  readonly source: Source;
  readonly destination: Destination;
  readonly prefix: Uint8Array;
  readonly destinationPrefix: Uint8Array;
  /** After a move, the source's clients continue at the destination, with their leases and revisions. */
  readonly mode: 'move' | 'clone';
  /** Only for a clone. undefined: the newest state. */
  readonly revision: number | undefined;
  /** Renews a lease of the destination until the copy has ended. */
  readonly keepAlive: (id: bigint, ttlSeconds: number) => void;
}

export interface CopyResult {
  /** Of the source. */
  readonly revision: number;
  readonly keys: number;
  readonly bytes: number;
  /** Keys that only one side has, because their lease has ended in the source. */
  readonly expired: number;
}
