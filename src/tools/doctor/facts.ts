/** What `quorate doctor` has observed of a cluster. cli/doctor gathers the facts, and the checks are pure functions. */
import type { MetricName } from '#core/base/metric-names.ts';
import { total, type Metrics } from '#core/base/metrics-text.ts';

/** Stands in for a fact that could not be observed, so that no check can mistake it for a healthy value. */
export class Missing {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

export type Observed<T> = T | Missing;

export function known<T>(fact: Observed<T>): T | undefined {
  return fact instanceof Missing ? undefined : fact;
}

export interface ClusterFacts {
  /** The wall clock of the machine that runs the command. */
  readonly nowMs: number;
  /** Set if there is no member list. `members` then holds only those that responded. */
  readonly missingList: Missing | undefined;
  readonly members: readonly MemberFacts[];
  readonly strays: readonly StrayEndpoint[];
  /** Empty unless the serving members keep disagreeing about their leader or their members. */
  readonly differingViews: readonly ClusterView[];
  /** That of --cert. */
  readonly ownCertificate: Certificate | undefined;
  /** By member ID. undefined without --deep. */
  readonly hashes: ReadonlyMap<string, Observed<MemberHash>> | undefined;
  /** Set if the command runs on the machine of one of these members. */
  readonly local?: LocalFacts | undefined;
  /** Set if this user may not read the files of the machine's member. */
  readonly rightsAdvice?: string | undefined;
}

/** What only the files of a member's machine show. */
export interface LocalFacts {
  readonly peerUrl: string;
  readonly fileDigest: string | undefined;
  /** Whether `quorate recover` has the certificates for a new cluster, or the CA's key to issue them. */
  readonly canRecover: boolean;
  /** The certificates that the machine has issued to clients. */
  readonly clients: readonly IssuedCertificate[];
}

export interface IssuedCertificate {
  readonly path: string;
  readonly certificate: Observed<Certificate>;
  /** How the operator renews it. */
  readonly renewal: string;
}

/** What one member says of its cluster. A field is undefined if it did not say. */
export interface ClusterView {
  readonly memberId: string;
  readonly leaderId: string | undefined;
  readonly memberIds: readonly string[] | undefined;
}

export interface MemberFacts {
  /** In hexadecimal. */
  readonly id: string;
  /** The ID, if the name is not known. */
  readonly name: string;
  readonly isLearner: boolean;
  /** False for a member that was added and has never run. */
  readonly hasStarted: boolean;
  /** The endpoints at which this member responded. */
  readonly ports: readonly ClientPort[];
  /** Its advertised client URLs at which it did not. */
  readonly deadUrls: readonly StrayEndpoint[];
  readonly peerPorts: readonly PeerPort[];
  readonly state: Observed<ReportedState>;
  readonly scrape: Observed<Scrape>;
  /** How many entries it has not applied CATCH_UP_MS after another member had committed them. */
  readonly entriesBehind: Observed<number>;
}

export const CATCH_UP_MS = 2000;

export interface ClientPort {
  readonly url: string;
  readonly isTls: boolean;
  /** Why a linearizable read failed. */
  readonly readError: string | undefined;
  /** What a client without credentials lacks. */
  readonly requires: Observed<'nothing' | 'a login' | 'a client certificate'>;
  /** The server's chain. Empty without TLS. */
  readonly certificates: Observed<readonly Certificate[]>;
}

export interface PeerPort extends Pick<ClientPort, 'url' | 'certificates'> {
  /** What a client without credentials gets: no connection, the peer protocol, or also the keys. */
  readonly access: Observed<'closed' | 'open' | 'keys'>;
  /** Whether a closed port admits doctor's certificate. Absent unless that is only for clients, as an application's is. */
  readonly admitsClient?: Observed<boolean>;
}

/** An endpoint at which no member, or not the expected one, responded. */
export interface StrayEndpoint extends Pick<ClientPort, 'url' | 'certificates' | 'requires'> {
  readonly kind: 'unreachable' | 'unidentified' | 'foreign' | 'proxy';
  /** Names the URL. */
  readonly reason: string;
}

/** From the Status RPC or, where that is denied, from the metrics. */
export interface ReportedState {
  readonly version: string;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly fileBytes: number;
  readonly usedBytes: number;
  /** At most 0 if there is no quota. */
  readonly quotaBytes: Observed<number>;
  /** The types of the cluster's active alarms. */
  readonly alarms: Observed<readonly string[]>;
  readonly isWalDeleted?: boolean;
}

export interface Scrape {
  readonly memberId: string;
  readonly metrics: Metrics;
  /** The member's wall clock. Its timestamps are compared only with this. */
  readonly nowMs: number;
  /** By how much that clock is at least ahead of this machine's; negative if it is behind. */
  readonly clockOffsetMs: Observed<number>;
  readonly flags: VisibleFlags;
  /** Set if doctor has scraped this process more than once. `metrics` are then the last ones. */
  readonly watch?: {
    readonly first: Metrics;
    /** The time from before the request for the self-checks until after the last response. */
    readonly sinceRequestMs: number;
  };
}

/** From the settings that the member exports, or else from its command line. */
export interface VisibleFlags {
  /** If false, an absent flag may still be set by a variable or a configuration file. */
  readonly isComplete?: boolean;
  readonly unsafeNoFsync?: boolean;
  readonly forceNewCluster?: boolean;
  readonly listenPeerUrls?: readonly string[] | undefined;
  /** The --listen-client-http-urls, unless the JSON gateway is off. */
  readonly gatewayUrls?: readonly string[] | undefined;
  /** The retention as a time. A bare number counts as hours, although it may mean revisions. */
  readonly compactionRetentionMs?: number | undefined;
  readonly listenClientUrls?: readonly string[] | undefined;
  readonly compactionRetention?: string | undefined;
  readonly scrubIntervalMs?: number | undefined;
  readonly backupIntervalMs?: number | undefined;
}

export interface Certificate {
  readonly subject: string;
  readonly validFromMs: number;
  readonly validToMs: number;
}

export interface MemberHash {
  readonly revision: number;
  readonly compactRevision: number;
  /** undefined if the member has applied every committed entry, and yet has not reached the revision. */
  readonly hash: number | undefined;
}

/** 0 for a metric without samples. */
export function metric({ metrics }: Scrape, name: MetricName): number {
  return total(metrics, name) ?? 0;
}

export function isLinkedTo({ metrics }: Scrape, peerId: string): boolean {
  return (total(metrics, 'etcd_network_active_peers', ({ Remote }) => Remote === peerId) ?? 0) > 0;
}

export function isQuorate({ metrics }: Scrape): boolean {
  return metrics.has('nodejs_heap_size_used_bytes');
}

/** The time since the timestamp in a metric or, while that is 0, since the start of the process. */
export function ageMs(scrape: Scrape, timestamp: MetricName): number {
  return Math.max(0, scrape.nowMs - 1000 * (metric(scrape, timestamp) || metric(scrape, 'process_start_time_seconds')));
}

/** What the member counts against its quota. undefined for etcd. */
export function quotaUsedBytes({ metrics }: Scrape): number | undefined {
  return total(metrics, 'quorate_quota_used_bytes');
}

/** The auth store begins at revision 1. Asking whether authentication is on would write to the log. */
export function mayHaveAuth({ members }: ClusterFacts): boolean {
  return members.some(
    ({ scrape }) => !(scrape instanceof Missing) && metric(scrape, 'etcd_debugging_auth_revision') > 1,
  );
}
