/** Supplies the dashboard with this member's state and the status of the other members. Loaded on first request. */
import type { LookupFunction } from 'node:net';
import type { TlsEndpoint } from '#adapters/platform/tls/tls-endpoint.ts';
import type { KeyInterval } from '#core/auth/key-interval.ts';
import { concatBytes } from '#core/base/bytes.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { QUORATE_VERSION } from '#adapters/config/version.ts';
import { rangeOf } from '#core/apply/range-of.ts';
import { decodeKeyValue, type KeyValue } from '#core/gen/mvccpb.ts';
import {
  AlarmType,
  decodeRangeResponse,
  decodeStatusResponse,
  encodeStatusRequest,
  type StatusResponseInit,
} from '#core/gen/rpc.ts';
import { MaintenanceService } from '#core/gen/services.ts';
import type { ClusterSource, KnownMember, OwnView } from '#adapters/http/ui/cluster-source.ts';
import type { FirstKeyRequest } from '#adapters/http/ui/objects.ts';
import { PeerReleases } from '#adapters/http/ui/peer-releases.ts';
import { Dashboard } from '#adapters/http/ui/dashboard.ts';
import type { Clock } from '#core/ports/clock.ts';
import { UnaryClient } from '#adapters/rpc/unary-client.ts';
import { SELF } from '#server/callers/caller.ts';
import type { Server } from '#server/core.ts';
import type { MaintenanceApi } from '#server/api/maintenance-api.ts';
import type { KvApi } from '#server/api/kv-api.ts';
import type { UsageMonitor } from '#server/usage/usage-monitor.ts';
import type { BackupsView, StatusView } from '../../ui/cluster-view.ts';
import type { UsageQuery, UsageReport } from '#core/ports/usage-report.ts';
import { BackupOverview, type ListBackup } from '../wiring/backup-overview.ts';

/** The parts of the server that the dashboard reads. */
type ShownServer = Pick<
  Server,
  | 'alarms'
  | 'auth'
  | 'authenticator'
  | 'clock'
  | 'cluster'
  | 'core'
  | 'clusterId'
  | 'logger'
  | 'memberId'
  | 'node'
  | 'serverVersion'
  | 'store'
  | 'transport'
>;

export interface DashboardDeps {
  readonly server: ShownServer;
  readonly kv: KvApi;
  readonly maintenance: MaintenanceApi;
  readonly usage: UsageMonitor;
  readonly clock: Clock;
  /** TLS options for connecting to other members' client URLs. */
  readonly tls: TlsEndpoint | undefined;
  readonly lookup: LookupFunction;
  /** Lists the backup that the members write. Undefined if backups are off. */
  readonly listBackup: ListBackup | undefined;
}

export interface RunningDashboard {
  readonly dashboard: Dashboard;
  readonly close: () => void;
}

export async function openDashboard(deps: DashboardDeps): Promise<RunningDashboard> {
  const source = new MemberSource(deps);
  const dashboard = await Dashboard.load({ source, clock: deps.clock });
  return { dashboard, close: () => source.close() };
}

class MemberSource implements ClusterSource {
  readonly #server: ShownServer;
  readonly #maintenance: MaintenanceApi;
  readonly #client: UnaryClient;
  readonly #releases: PeerReleases;
  readonly #kv: KvApi;
  readonly #usage: UsageMonitor;
  readonly #backup: BackupOverview | undefined;

  constructor({ server, kv, maintenance, usage, clock, tls, lookup, listBackup }: DashboardDeps) {
    this.#server = server;
    this.#kv = kv;
    this.#usage = usage;
    this.#backup = listBackup && new BackupOverview(listBackup, clock, server.logger);
    this.#maintenance = maintenance;
    this.#client = new UnaryClient({ clock, tls, lookup });
    this.#releases = new PeerReleases(clock, (url, timeoutMs) => this.#client.get(url, '/metrics', timeoutMs));
  }

  close(): void {
    this.#client.close();
    this.#backup?.close();
  }

  permit(token: string | undefined): Promise<void> {
    return this.#server.authenticator.requireUser({ ...SELF, token });
  }

  async readable(token: string | undefined): Promise<readonly KeyInterval[] | undefined> {
    const { authenticator, auth } = this.#server;
    const who = await authenticator.identify({ ...SELF, token });
    try {
      return auth.readableParts(who, Uint8Array.of(0), Uint8Array.of(0));
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      // A JWT from before a change of the roles reads no keys, but still shows the overview.
      return error.code === Code.PermissionDenied ? [] : undefined;
    }
  }

  own(): OwnView {
    const { clusterId, memberId, serverVersion, cluster, node, store, alarms, auth } = this.#server;
    return {
      clusterId: clusterId.toString(16),
      memberId: memberId.toString(16),
      version: serverVersion,
      ...(cluster.version !== undefined && { clusterVersion: cluster.version }),
      leader: node.leader.toString(16),
      term: node.term,
      revision: store.currentRev,
      alarms: alarms.list(AlarmType.NONE).map(({ memberID, alarm }) => ({
        memberId: memberID.toString(16),
        alarm: Object.entries(AlarmType).find(([, value]) => value === alarm)?.[0] ?? String(alarm),
      })),
      members: cluster.members().map((member) => this.#known(member)),
      authEnabled: auth.enabled,
      status: statusView(this.#maintenance.ownStatus(), this.#server.core.quotaUsedBytes(), QUORATE_VERSION),
    };
  }

  backups(): BackupsView | undefined {
    return this.#backup?.view;
  }

  usage(token: string | undefined, query: UsageQuery): Promise<UsageReport> {
    return this.#usage.report({ ...SELF, token }, query);
  }

  /** A serializable read suffices, because the page requests a revision that this member reported to it. */
  async firstKey(
    token: string | undefined,
    { key, rangeEnd, revision }: FirstKeyRequest,
  ): Promise<KeyValue | undefined> {
    const request = { ...rangeOf(key, rangeEnd), revision, limit: 1, serializable: true };
    const response = await this.#kv.range({ ...SELF, token }, request);
    const [first] = decodeRangeResponse(concatBytes(...response)).kvs;
    return first === undefined ? undefined : decodeKeyValue(first);
  }

  async status(clientURLs: readonly string[], token: string | undefined, timeoutMs: number): Promise<StatusView> {
    const urls = clientURLs.filter((url) => /^https?:/.test(url));
    if (urls.length === 0) throw new Error('the member advertises no http or https client URL');
    let failure: unknown;
    for (const url of urls) {
      try {
        const bytes = await this.#client.call(url, {
          path: MaintenanceService.methods.Status.path,
          request: encodeStatusRequest({}),
          ...(token !== undefined && { metadata: { token } }),
          timeoutMs: timeoutMs / urls.length,
        });
        return statusView(decodeStatusResponse(bytes), this.#server.core.quotaUsedBytes(), this.#releases.of(url));
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }

  #known(member: Omit<KnownMember, 'id'> & { readonly id: bigint }): KnownMember {
    const { transport, clock } = this.#server;
    const { id, name, isLearner, clientURLs, peerURLs } = member;
    const sinceMs = transport.activeSince(id);
    const roundTripMs = transport.roundTrip(id)?.smoothedMs;
    return {
      id: id.toString(16),
      name,
      isLearner,
      clientURLs,
      peerURLs,
      ...(sinceMs !== undefined && { connectedMs: Math.round(clock.monotonicMs() - sinceMs) }),
      ...(roundTripMs !== undefined && { roundTripMs }),
    };
  }
}

/** Status has no field for `quotaUsedBytes`. All members hold the same data, so this member's count stands for theirs. */
function statusView(status: StatusResponseInit, quotaUsedBytes: number, release: string | undefined): StatusView {
  return {
    release,
    version: status.version ?? '',
    leader: (status.leader ?? 0n).toString(16),
    term: status.raftTerm ?? 0,
    raftIndex: status.raftIndex ?? 0,
    appliedIndex: status.raftAppliedIndex ?? 0,
    dbSizeBytes: status.dbSize ?? 0,
    dbInUseBytes: status.dbSizeInUse ?? 0,
    quotaUsedBytes,
    quotaBytes: status.dbSizeQuota ?? 0,
    errors: status.errors ?? [],
  };
}
