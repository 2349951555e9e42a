import type { UserAccount } from './user-traffic.ts';

/** The caller of a request, as reported by the transport. The common name is verified; the token is not yet. */
export interface Caller {
  readonly token: string | undefined;
  /** From the verified client certificate. undefined if the client presented none, or if it is the gateway's. */
  readonly commonName: string | undefined;
  /** True once the client no longer waits for the response. */
  readonly cancelled: boolean;
  /** The monotonic time at which the client gives up, if it has named one. `cancelled` follows a little later. */
  readonly deadlineMs?: number | undefined;
  /** The address from which the connection came. */
  readonly peerAddress?: string;
  /** Identical for the calls that share a write queue. */
  readonly connection?: unknown;
  /** The size of the request, which stays in memory while the call waits. */
  readonly heldBytes?: number;
  /** Called each time the credentials have identified a user. */
  identified?(account: UserAccount): void;
  /** Runs `callback` once when the caller is cancelled, immediately if it already is. */
  onCancel?(callback: () => void): void;
}

/** The caller of the server's own requests. It has all permissions. */
export const SELF: Caller = { token: undefined, commonName: undefined, cancelled: false };
