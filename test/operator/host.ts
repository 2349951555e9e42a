/** What differs between kinds of host: where a member's files are, and what starts and stops it. */
import type { Credentials } from '#tools/cluster/view.ts';
import type { Machine } from './machine.ts';

/** One process of a member. */
export interface Run {
  /** `waiting`: it has no data, and opens no port until a peer responds. */
  readonly state: 'starting' | 'waiting' | 'ready';
}

export interface Host {
  /** undefined while the member is down. */
  readonly run: Run | undefined;
  /** As the campaign sees them, below the machine's `disk`. */
  readonly paths: Readonly<Record<'config' | 'data' | 'wal' | 'ca' | 'caKey' | 'backupKey' | 'serverCert', string>>;
  /** Those of a client that the member accepts. */
  credentials(): Credentials;
  /** The words that make a command work on this host. */
  wordsFor(verb: string): readonly string[];
  /** Sees a command's output as it appears. Resolves once the host has reacted to it. */
  onOutput(text: string): Promise<void>;
  /** Starts what the machine starts at boot. */
  boot(): void;
  stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void>;
}

export type HostKind = (machine: Machine) => Host;
