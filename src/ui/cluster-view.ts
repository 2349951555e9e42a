/** What GET /ui/api/… answer, as JSON: the one thing that the server and the dashboard have to agree on. */

/** Ids are hexadecimal, without leading zeros, as members print them; no member: 0. */
export interface ClusterView {
  readonly clusterId: string;
  /** The member that serves the dashboard. */
  readonly memberId: string;
  /** The release of etcd that it behaves like. */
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
  /** Undefined: the members write none. */
  readonly backups?: BackupsView;
}

export interface BackupsView {
  /** The newest state that can be restored; undefined where there is none, or it is not known yet. */
  readonly newest?: RestorePointView;
  /** The newest ones, the latest first. */
  readonly snapshots: readonly (RestorePointView & { readonly bytes: number })[];
  /** The place where it is could not be read the last time. Why is in the log: it may name places that are nobody's business. */
  readonly isUnreadable?: boolean;
}

export interface RestorePointView {
  /** Unix time. */
  readonly seconds: number;
  readonly revision: number;
}

/** An object of Kubernetes, without what is in it: api/objects answers a list of these. */
export interface ObjectView {
  /** In base64. */
  readonly key: string;
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  /** Empty: it is in none. */
  readonly namespace: string;
  readonly labels: readonly (readonly [name: string, value: string])[];
  /** Unix time. */
  readonly createdSeconds?: number;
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
  /** How long the serving member has heard from it without a break; undefined: it does not, or it is the same. */
  readonly connectedMs?: number;
  /** Between the two; undefined where not known. */
  readonly roundTripMs?: number;
  /** What the member itself says; undefined if it could not be asked. */
  readonly status?: StatusView;
  /** Why it could not. */
  readonly error?: string;
}

export interface StatusView {
  readonly version: string;
  readonly leader: string;
  readonly term: number;
  readonly raftIndex: number;
  readonly appliedIndex: number;
  readonly dbSizeBytes: number;
  readonly dbInUseBytes: number;
  /** 0: no quota, or the member does not say. */
  readonly quotaBytes: number;
  readonly errors: readonly string[];
}

/** With another status than 200. */
export interface ClusterFailure {
  readonly error: string;
  readonly gateway: boolean;
}
