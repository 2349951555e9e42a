/** JSON responses of GET /ui/api/…: the contract between the server and the dashboard. */

/** IDs are hexadecimal without leading zeros, as in the log. '0' means no member. */
export interface ClusterView {
  readonly clusterId: string;
  /** The member that serves the dashboard. */
  readonly memberId: string;
  /** The etcd release that the member is compatible with. */
  readonly version: string;
  /** undefined until the cluster has decided on one. */
  readonly clusterVersion?: string;
  readonly leader: string;
  readonly term: number;
  readonly revision: number;
  readonly alarms: readonly AlarmView[];
  readonly members: readonly MemberView[];
  /** Whether this address serves the JSON gateway, through which keys are read. */
  readonly gateway: boolean;
  /** Whether users have to log in. */
  readonly authEnabled: boolean;
  /** undefined if backups are not configured. */
  readonly backups?: BackupsView;
  readonly lostQuorum?: LostQuorum | undefined;
  /** The first prefixes and keys that the user may read. undefined if the user may read all keys, or without `gateway`. */
  readonly readable?: readonly ReadableView[] | undefined;
}

/** The serving member has no leader, and is connected to too few voting members to elect one. */
export interface LostQuorum {
  /** Includes the serving member, unless it is a learner. */
  readonly reachable: number;
  readonly voters: number;
  readonly needed: number;
}

export interface ReadableView {
  /** Escaped with keyText(). */
  readonly key: string;
  readonly isPrefix: boolean;
}

export interface BackupsView {
  /** The newest state that can be restored; undefined where there is none, or it is not known yet. */
  readonly newest?: RestorePointView;
  /** The newest ones, the latest first. */
  readonly snapshots: readonly (RestorePointView & { readonly bytes: number })[];
  /** The last read of the backup destination failed. The reason is only logged, because it may reveal paths or URLs. */
  readonly isUnreadable?: boolean;
}

export interface RestorePointView {
  /** Unix time. */
  readonly seconds: number;
  readonly revision: number;
}

/** Metadata of a Kubernetes object, without its contents. api/objects returns a list of these. */
export interface ObjectView {
  /** In base64. */
  readonly key: string;
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  /** Empty for a cluster-scoped object. */
  readonly namespace: string;
  readonly labels: readonly (readonly [name: string, value: string])[];
  /** Unix time. */
  readonly createdSeconds?: number;
  /** Says how the value is encrypted or compressed. The other facts are then empty. */
  readonly opaque?: string;
}

export interface AlarmView {
  readonly memberId: string;
  /** Like NOSPACE. */
  readonly alarm: string;
}

export interface MemberView {
  readonly id: string;
  /** Empty until the member has started. */
  readonly name: string;
  readonly isLearner: boolean;
  readonly clientURLs: readonly string[];
  readonly peerURLs: readonly string[];
  /** How long the serving member has been connected to this member. undefined if disconnected, and for itself. */
  readonly connectedMs?: number;
  /** Round-trip time from the serving member, if known. */
  readonly roundTripMs?: number;
  /** The member's own status, or undefined if the request failed. */
  readonly status?: StatusView;
  /** Why the status request failed. */
  readonly error?: string;
}

export interface StatusView {
  readonly version: string;
  /** quorate's release. undefined for etcd, and while the member's metrics have not been read. */
  readonly release?: string | undefined;
  readonly leader: string;
  readonly term: number;
  readonly raftIndex: number;
  readonly appliedIndex: number;
  readonly dbSizeBytes: number;
  readonly dbInUseBytes: number;
  /** The data that counts against the quota. */
  readonly quotaUsedBytes: number;
  /** 0: no quota, or the member does not say. */
  readonly quotaBytes: number;
  readonly errors: readonly string[];
}

/** The response body when the HTTP status is not 200. */
export interface ClusterFailure {
  readonly error: string;
  readonly gateway: boolean;
  /** For the login page, because a login needs the quorum. */
  readonly lostQuorum?: LostQuorum | undefined;
}
