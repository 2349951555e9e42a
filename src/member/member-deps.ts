/** What a member is made of, as far as it differs between a server, a command and a test. */
import type { BackedUpMember } from '../backup/member-log.ts';
import type { BackupWriter } from '../backup/writer.ts';
import type { ServerConfig } from '../config/server-config.ts';
import type { Entry } from '../gen/raftpb.ts';
import type { EtcdMetrics } from '../observability/etcd-metrics.ts';
import type { RootLogger } from '../observability/logger.ts';
import type { Clock } from '../ports/clock.ts';
import type { FixedSlices } from '../server/state/apply-loop.ts';
import type { PeerNetwork } from '../server/peers/peer-transport.ts';
import type { AuthPlatform } from './auth.ts';
import type { FindInitialCluster } from '../bootstrap/initial-members.ts';
import type { Platform } from '../bootstrap/member-state.ts';

export interface MemberDeps {
  readonly config: ServerConfig;
  readonly platform: Platform;
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly metrics: EtcdMetrics;
  /** Hashes passwords and makes tokens. Default: made from the configuration. */
  readonly auth?: AuthPlatform | undefined;
  /** The way to other members. Default: none, for a member that is alone. */
  readonly network?: PeerNetwork | undefined;
  /** Finds the founders of the cluster. Default: those that the configuration lists. */
  readonly findInitialCluster?: FindInitialCluster | undefined;
  /** See StateDeps. */
  readonly installAtOnce?: boolean | undefined;
  /** This member was removed from the cluster: the process has nothing left to do. */
  readonly onRemoved?: (() => void) | undefined;
  /** Something failed after which nothing may be acknowledged: the process has to end. */
  readonly onFatal: (what: string, error: Error) => void;
  /** From how many keys on a write is carried out in slices, and in which, where tests want other ones. */
  readonly largeWrites?: (FixedSlices & { readonly keysMax: number }) | undefined;
  /** See CoreLimits; tests have little data. */
  readonly rangeChunkBytes?: number | undefined;
  /** Makes what writes the backup, if there is to be one. */
  readonly backup?: ((member: BackedUpMember) => BackupWriter) | undefined;
  /** Sees every entry of the log in the step in which it is applied, before anybody is answered: for tests that follow the log. */
  readonly onEntry?: ((entry: Entry) => void) | undefined;
  /** A snapshot from the leader has taken the database's place; the entries up to its index are not applied. For the same tests. */
  readonly onSnapshotInstalled?: ((index: number) => void) | undefined;
}
