/** The interface through which the dashboard's server side queries its member. */
import type { KeyInterval } from '#core/auth/key-interval.ts';
import type { AlarmView, BackupsView, MemberView, StatusView } from '../../../ui/cluster-view.ts';
import type { UsageQuery, UsageReport } from '#core/ports/usage-report.ts';
import type { KeySource } from './objects.ts';

/** This member's local view of the cluster. */
export interface OwnView {
  readonly clusterId: string;
  readonly memberId: string;
  readonly version: string;
  readonly clusterVersion?: string;
  readonly leader: string;
  readonly term: number;
  readonly revision: number;
  readonly alarms: readonly AlarmView[];
  readonly members: readonly KnownMember[];
  readonly authEnabled: boolean;
  readonly status: StatusView;
}

export type KnownMember = Omit<MemberView, 'status' | 'error'>;

export interface ClusterSource extends KeySource {
  /** Rejects with an EtcdError if `token` is not authorized to view the dashboard. */
  permit(token: string | undefined): Promise<void>;
  /** The keys that `token` may read, in key order. undefined if it may read all. */
  readable(token: string | undefined): Promise<readonly KeyInterval[] | undefined>;
  own(): OwnView;
  /** May start a listing of the backup, so call it only after permit(). undefined if backups are off. */
  backups(): BackupsView | undefined;
  /** Rejects with an EtcdError if `token` may not read the keys in the query's scope. */
  usage(token: string | undefined, query: UsageQuery): Promise<UsageReport>;
  /** Fetches another member's status. Rejects within `timeoutMs` if the member does not respond. */
  status(clientURLs: readonly string[], token: string | undefined, timeoutMs: number): Promise<StatusView>;
}
