import type { LinkCondition } from './flow.ts';
import type { Command } from '../server-process.ts';

export { CLEAR, type LinkCondition } from './flow.ts';

/** The addresses of a member. */
export interface Address {
  /** The peer URL on which the member listens. */
  readonly listenPeerUrl: string;
  /** The advertised peer URL, which leads through the links. */
  readonly peerUrl: string;
  readonly listenClientUrl: string;
  /** The client `host:port`, which leads through the CLIENTS link. */
  readonly endpoint: string;
  /** Bypasses the links where possible, for the checks. */
  readonly directEndpoint: string;
}

/** The party at the other end of a member's link to its clients. */
export const CLIENTS = 'clients';

/** The links between members, and between members and clients. */
export interface Network {
  readonly kind: 'proxy' | 'namespaces' | 'open';
  /** The conditions that set() supports. */
  readonly conditions: ReadonlySet<keyof LinkCondition>;
  /** Allocates the addresses of a new member. `pidOf` returns its current process ID. */
  place(name: string, pidOf: () => number | undefined): Promise<Address>;
  /** Wraps the member's command so that it runs in this network. */
  command(name: string, command: Command): Command;
  /** Sets what happens to bytes from one party to another from now on. */
  set(from: string, to: string, condition: LinkCondition): void;
  /** Resets every connection between the two parties. Does nothing if the network cannot. */
  cut(one: string, other: string): void;
  close(): Promise<void>;
}
