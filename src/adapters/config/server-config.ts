/** The configuration of a server: checked, complete and frozen. Derived from the options by build-config.ts. */
import type { QuotaSettings } from '#core/usage/quota.ts';
import type { InitialMember } from '#server/raft/bootstrap.ts';
import type { AutoCompaction } from '#server/background/compaction-schedule.ts';
import type { CompactionPauses } from '#server/state/compactor.ts';
import type { TlsSettings } from '#core/ports/tls-settings.ts';
import type { AuthConfig } from './auth-config.ts';
import type { BackupConfig, RestoreFromConfig } from './backup-config.ts';
import type { DiscoveryConfig } from './discovery-config.ts';
import type { FeatureGates } from './feature-gates.ts';
import type { UrlAddress } from './url-address.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'panic' | 'fatal';
export type LogFormat = 'json' | 'console';

/** Rotation settings for the single log file among the outputs. */
export interface LogRotation {
  readonly sizeBytesMax: number;
  /** Maximum age of a rotated file. 0 means no limit. */
  readonly ageMsMax: number;
  /** Maximum number of rotated files. 0 means no limit. */
  readonly backupsMax: number;
  readonly localTime: boolean;
  readonly compress: boolean;
}

export interface LogConfig {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** At least one of stderr, stdout and paths of files to append to; each once. */
  readonly outputs: readonly string[];
  readonly rotation: LogRotation | undefined;
}

export interface GrpcKeepaliveConfig {
  /** A client that pings more often is disconnected; 0: none is. */
  readonly minTimeMs: number;
  /** 0: idle connections are not pinged. */
  readonly intervalMs: number;
  /** How long to wait for a ping's acknowledgement before closing the connection. 0 disables pings. */
  readonly timeoutMs: number;
}

/** OpenTelemetry. */
export interface TracingConfig {
  /** `host:port` of the collector. */
  readonly address: string;
  readonly serviceName: string;
  /** Empty: none. */
  readonly instanceId: string;
  /** From 0 to a million. */
  readonly samplesPerMillion: number;
}

/** How HTTP is served on the client port. */
export interface HttpAccess {
  /** The API as JSON. */
  readonly gateway: boolean;
  /** Origins, or `*`. Empty if the operator has made no choice. */
  readonly cors: readonly string[];
  /** Host names, or `*`. Empty likewise. */
  readonly hostWhitelist: readonly string[];
}

export interface ServerConfig {
  readonly name: string;
  /** Never empty. */
  readonly dataDir: string;
  /** Where the log's segments are: wal-dir, or member/wal in the data directory. */
  readonly walDir: string;

  readonly listenClientUrls: readonly UrlAddress[];
  /** For HTTP alone. If there are any, listenClientUrls are for gRPC alone. */
  readonly listenClientHttpUrls: readonly UrlAddress[];
  /** Besides the client URLs, which serve metrics and health too. */
  readonly listenMetricsUrls: readonly UrlAddress[];
  readonly listenPeerUrls: readonly UrlAddress[];
  readonly advertiseClientUrls: readonly UrlAddress[];
  readonly initialAdvertisePeerUrls: readonly UrlAddress[];

  /** For the client and metrics URLs; undefined: none of them is secure. */
  readonly clientTls: TlsSettings | undefined;
  /** For listening to and dialing peers. undefined if no peer option involves TLS. */
  readonly peerTls: TlsSettings | undefined;

  /** The initial members, including this one; with discovery, only this one. Ignored once the member has data. */
  readonly initialCluster: readonly InitialMember[];
  /** How a member without data discovers the other initial members. */
  readonly discovery: DiscoveryConfig | undefined;
  readonly initialClusterState: 'new' | 'existing';
  readonly initialClusterToken: string;
  /** The Kubernetes ConfigMap that records which members have run. */
  readonly bootstrapConfigMap?: string | undefined;
  /** Start a one-member cluster from this member's data, because the other members are lost. */
  readonly forceNewCluster: boolean;
  /** The process has restarted itself for a repair. It refuses a directory without a WAL. No flag sets this. */
  readonly isRepairRestart?: boolean;

  /** Applied entries between two snapshots; at least 1. */
  readonly snapshotCount: number;
  /** Entries kept behind a snapshot; at least 1. */
  readonly snapshotCatchupEntries: number;
  /** WAL segments to keep. 0 keeps all. */
  readonly walFilesMax: number;
  readonly unsafeNoFsync: boolean;

  readonly heartbeatMs: number;
  /** At least 5 heartbeats. */
  readonly electionMs: number;
  readonly initialElectionTickAdvance: boolean;
  readonly preVote: boolean;
  readonly strictReconfigCheck: boolean;
  readonly learnersMax: number;
  /** How long a joining member retries while its peers do not respond, or may be lagging. */
  readonly joinRetryMs: number;

  /** Infinity: no limit. */
  readonly quotaBytes: number;
  readonly prefixQuotas: QuotaSettings;
  readonly tenantMetrics: boolean;
  readonly earlyCompaction: boolean;
  /** The --etcd-prefix of each API server. */
  readonly kubernetesPrefixes: readonly string[];
  readonly backendBatchIntervalMs: number;
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly maxConcurrentStreams: number;
  /** If undefined, compaction yields to requests but does not sleep between batches. */
  readonly compactionPauses: CompactionPauses | undefined;
  /** Defragment at startup if that frees at least this many megabytes. 0 disables it. */
  readonly startDefragMegabytes: number;
  /** Set SO_REUSEPORT on every listener. */
  readonly reusePort: boolean;
  readonly raftReadTimeoutMs: number;
  readonly raftWriteTimeoutMs: number;
  /** undefined: only clients compact. */
  readonly autoCompaction: AutoCompaction | undefined;
  readonly watchProgressNotifyMs: number;
  /** Interval between checkpoints of a lease's remaining TTL. 0 disables them. */
  readonly leaseCheckpointMs: number;
  /** Interval between checks whether a downgrade has finished. 0 disables them. */
  readonly downgradeCheckMs: number;
  /** Interval between corruption checks, which compare the members' data. 0 disables them. */
  readonly corruptCheckMs: number;
  /** Interval between comparisons of compaction hashes, if the CompactHashCheck gate is on. */
  readonly compactHashCheckMs: number;
  readonly warningApplyMs: number;
  readonly warningUnaryRequestMs: number;

  readonly auth: AuthConfig;
  readonly grpcKeepalive: GrpcKeepaliveConfig;
  readonly log: LogConfig;
  /** Histograms of the gRPC calls too. */
  readonly extensiveMetrics: boolean;
  /** undefined: no call is traced. */
  readonly tracing: TracingConfig | undefined;
  /** Profiles at /debug/pprof/. */
  readonly enablePprof: boolean;
  readonly httpAccess: HttpAccess;
  /** Serve the dashboard. */
  readonly enableUi: boolean;
  /** Whether the NOSPACE alarm is disarmed automatically. */
  readonly autoDisarm: boolean;
  /** If false, a member with damaged or unreadable files reports that and stops. */
  readonly autoRepair: boolean;
  /** For how long a member retries failed reads before it may replace the file. No flag sets this. */
  readonly readRetryMs: number;
  readonly autoDefrag: boolean;
  /** Number of threads for large ranges. If undefined, it is derived from the CPU count and memory. */
  readonly readerThreads: number | undefined;
  /** Background verification. An interval of 0 turns it off. */
  readonly scrub: { readonly intervalMs: number; readonly bytesPerSecond: number };
  /** Whether any client may change the log level while authentication is off. */
  readonly openLogLevel: boolean;
  /** undefined unless --backup-to is set. */
  readonly backup: BackupConfig | undefined;
  /** undefined unless --restore-from is set. */
  readonly restoreFrom: RestoreFromConfig | undefined;
  readonly featureGates: FeatureGates;
}
