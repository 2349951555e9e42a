/** The dependencies of a member that differ between a server, an offline command and a test. */
import type { BackedUpMember } from '#adapters/backup/member-log.ts';
import type { BackupWriter } from '#adapters/backup/writer.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { FixedSlices } from '#server/state/apply-loop.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import type { AnnouncerMode } from '#server/raft/announcer.ts';
import type { Scope } from '#server/scope.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import type { AuthPlatform } from './auth.ts';
import type { FindInitialCluster } from '../bootstrap/initial-members.ts';
import type { DataSources, Platform, RepairOptions } from '../bootstrap/member-state.ts';

export interface MemberDeps extends RepairOptions, DataSources {
  /** The member's scope is a child of this one. Default: only stop() ends the member. */
  readonly scope?: Scope | undefined;
  readonly config: ServerConfig;
  readonly platform: Platform;
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly metrics: EtcdMetrics;
  /** Hashes passwords and makes tokens. Default: made from the configuration. */
  readonly auth?: AuthPlatform | undefined;
  /** The connection to peers. Default: none, for a single member. */
  readonly network?: PeerNetwork | undefined;
  /** Finds the initial members of the cluster. Default: those in the configuration. */
  readonly findInitialCluster?: FindInitialCluster | undefined;
  /** Checks the copy of a defragmentation while clients are served. Default: the platform's verifier. */
  readonly copyVerifier?: Pick<Verifier, 'verifyFile'> | undefined;
  /** See StateDeps. */
  readonly installAtOnce?: boolean | undefined;
  /** Called when this member was removed from the cluster, after which the process can exit. */
  readonly onRemoved?: (() => void) | undefined;
  /** Called after a failure that makes it unsafe to acknowledge anything. The process must exit. */
  readonly onFatal: (what: string, error: Error) => void;
  /** Called when the volume refuses a commit of the database, which the member then retries. */
  readonly onNoSpace?: ((error: Error) => void) | undefined;
  /** Receives the exceptions of Raft, of applying and of compactions. The member must then stop. Default: they are thrown. */
  readonly onUncaught?: ((error: unknown) => void) | undefined;
  /** Called at most once, when damaged data has been recorded. The next start repairs it. Default: onFatal is called. */
  readonly onDamage?: (() => void) | undefined;
  /** For tests: overrides the key count above which a write is applied in slices, and the slice size. */
  readonly largeWrites?: (FixedSlices & { readonly keysMax: number }) | undefined;
  /** For tests with little data: overrides WatchHubOptions.missedIndexBytesMax. */
  readonly missedIndexBytesMax?: number | undefined;
  /** For tests with little data: overrides CoreLimits.rangeChunkBytes. */
  readonly rangeChunkBytes?: number | undefined;
  /** For tests: overrides when the leader lets its followers commit. */
  readonly announcerMode?: AnnouncerMode | undefined;
  /** Creates the backup writer. undefined: no backup. */
  readonly backup?: ((member: BackedUpMember) => BackupWriter) | undefined;
  /**
   * For tests that follow the log: called synchronously for every applied entry, before any client receives its
   * response.
   */
  readonly onEntry?: ((entry: Entry) => void) | undefined;
  /**
   * For the same tests: a snapshot from the leader replaced the database, so onEntry skips the entries up to its index.
   */
  readonly onSnapshotInstalled?: ((index: number) => void) | undefined;
}
