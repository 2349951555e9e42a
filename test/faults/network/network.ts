import type { LinkCondition } from '../../support/network/flow.ts';
import type { Command } from '../../support/server-process.ts';

export { CLEAR, type LinkCondition } from '../../support/network/flow.ts';

/** The addresses of a member. */
export interface Address {
  /** The peer URL on which the member listens. */
  readonly listenPeerUrl: string;
  /** The advertised peer URL, which leads through the links. */
  readonly peerUrl: string;
  readonly listenClientUrl: string;
  /** For clients, `host:port`; leads over the link named CLIENTS. */
  readonly endpoint: string;
  /** Bypasses the links where possible, for the checks. */
  readonly directEndpoint: string;
}

/** The party at the other end of a member's link to its clients. */
export const CLIENTS = 'clients';

/** The links between members, and between members and clients. */
export interface Network {
  readonly kind: 'proxy' | 'namespaces' | 'open';
  /** What set() can do here. */
  readonly conditions: ReadonlySet<keyof LinkCondition>;
  /** Allocates the addresses of a new member. `pidOf` returns its current process ID. */
  place(name: string, pidOf: () => number | undefined): Promise<Address>;
  /** The member's command as it has to be run there. */
  command(name: string, command: Command): Command;
  /** Sets what happens to bytes from one party to another from now on. */
  set(from: string, to: string, condition: LinkCondition): void;
  /** Breaks every connection between the two, as a reset does. Nothing where there is no way to do it. */
  cut(one: string, other: string): void;
  close(): Promise<void>;
}
