/** What the commands know of a running cluster, and how they change it. IDs are hexadecimal. */
import type { ShownSettings } from '../doctor/shown-settings.ts';

export interface ListedMember {
  readonly id: string;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** What a member reports of itself. */
export interface MemberStatus {
  /** The URL at which it responded. */
  readonly url: string;
  readonly memberId: string;
  readonly clusterId: string;
  readonly isLeader: boolean;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly revision?: number | undefined;
  readonly databaseBytes: number;
  /** Of the database file, with its free pages. */
  readonly fileBytes?: number;
  readonly etcdVersion: string;
  /** undefined on etcd 3.5, and until the cluster has decided it. */
  readonly clusterVersion?: string | undefined;
  /** undefined unless a downgrade is enabled. */
  readonly downgradeTarget?: string | undefined;
  /** It refuses writes, and a stop destroys its data. */
  readonly isWalDeleted?: boolean;
}

export interface MemberState extends MemberStatus {
  /** What it counts against its quota, if its metrics show that. At most about `databaseBytes`. */
  readonly quotaUsedBytes?: number | undefined;
  /** It served a linearizable read, which proves that it has caught up and reaches a quorum. */
  readonly isServing: boolean;
  /** Such as `quorate 0.7.0` or `etcd 3.7.5`. Without its metrics, `quorate`, or `etcd 3.7.4 API` if it may be either. */
  readonly release: string;
  /** The IDs of the peers that it is connected to. undefined if its metrics cannot be read. */
  readonly connectedTo: readonly string[] | undefined;
  readonly clockOffsetMs: number | undefined;
  /** undefined if its metrics cannot be read. */
  readonly settings?: ShownSettings | undefined;
  /** Of the configuration file that it started with. undefined without one. */
  readonly fileDigest?: string | undefined;
  /** The time of the backup's newest snapshot, if this member writes the backup and has one. */
  readonly backupSnapshotMs?: number | undefined;
  /** When its process started, in Unix seconds. undefined if its metrics cannot be read. */
  readonly startedSeconds?: number | undefined;
  /** The types of the cluster's active alarms. */
  readonly alarms?: readonly string[];
}

export interface MemberView extends ListedMember {
  /** undefined if the member does not respond. */
  readonly state: MemberState | undefined;
  /** Why it does not respond or serve. */
  readonly problem: string | undefined;
}

export interface ClusterView {
  readonly clusterId: string;
  /** If true, the list of members is linearizable. */
  readonly hasQuorum: boolean;
  readonly members: readonly MemberView[];
}

/** Each call goes to the member at `url`. A rejection is a Refusal if a retry cannot succeed. */
export interface ClusterApi {
  readonly lock: LockApi;
  /** Examines the cluster with this ID, or else that of the first endpoint that responds. Rejects if none does. */
  observe(endpoints: readonly string[], clusterId?: string): Promise<ClusterView>;
  status(url: string): Promise<MemberStatus>;
  state(url: string): Promise<MemberState>;
  /** Of the certificate that the member presents there. undefined if there is none. */
  certificateExpiresMs(url: string): Promise<number | undefined>;
  /** Rejects unless a peer port accepts this API's certificate from this machine. */
  reachPeer(peerUrl: string): Promise<void>;
  /** The members that a peer port lists. It responds without a quorum too. */
  listAtPeer(peerUrl: string): Promise<ListedMember[]>;
  /** Whether etcd's authentication is enabled. */
  hasAuth(url: string): Promise<boolean>;
  addLearner(url: string, peerUrl: string): Promise<void>;
  promote(url: string, id: string): Promise<void>;
  remove(url: string, id: string): Promise<void>;
  moveLeader(leaderUrl: string, id: string): Promise<void>;
}

/** The lock of `configure`: one key with a lease. */
export interface LockApi {
  /** Resolves to the lease, or to another holder. It takes over a lock that `holder` has left behind. */
  acquire(url: string, holder: string, ttlSeconds: number): Promise<bigint | string>;
  /** Resolves to false if the lease has expired. */
  renew(url: string, lease: bigint): Promise<boolean>;
  release(url: string, lease: bigint): Promise<void>;
}

/** In PEM. */
export interface Credentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export type ServingMember = MemberView & { readonly state: MemberState };

export function labelOf({ name, id }: ListedMember): string {
  return name || id;
}

export function votersOf({ members }: ClusterView): MemberView[] {
  return members.filter(({ isLearner }) => !isLearner);
}

export function servingVoters(view: ClusterView): ServingMember[] {
  return votersOf(view).filter((member): member is ServingMember => member.state?.isServing === true);
}

export function leaderOf(view: ClusterView): ServingMember {
  const leader = servingVoters(view).find(({ state }) => state.isLeader);
  if (leader === undefined) throw new Error('no leader responds');
  return leader;
}

export function endpointsOf(members: readonly ListedMember[]): string[] {
  return members.flatMap(({ isLearner, clientUrls }) => (isLearner ? [] : clientUrls));
}
