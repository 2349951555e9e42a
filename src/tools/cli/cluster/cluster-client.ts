/** The ClusterApi over the commands' connection layer. Each call opens its own connection, and fails at once if it cannot. */
import { Metadata } from '@grpc/grpc-js';
import { EMPTY } from '#core/base/bytes.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { safeText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import * as rpc from '#core/gen/rpc.ts';
import type { Member } from '#core/membership/member.ts';
import { SystemNameService } from '#adapters/discovery/system-name-service.ts';
import { parseMembers } from '#adapters/peer/member-json.ts';
import { Refusal } from '../../cluster/steps.ts';
import type { ClusterApi, ClusterView, ListedMember, LockApi, MemberState, MemberStatus } from '../../cluster/view.ts';
import { reportsDeletedWal, SAVE_FIRST, WAL_DELETED } from '../../doctor/deleted-wal.ts';
import { isQuorate, known, metric, quotaUsedBytes, type Scrape } from '../../doctor/facts.ts';
import { shownFileDigest, shownSettings } from '../../doctor/shown-settings.ts';
import { Channel } from '../client/channel.ts';
import { failureCause } from '../client/failure-cause.ts';
import { HttpClient } from '../client/http.ts';
import type { ConnectionSettings } from '../client/options.ts';
import { routesOf, type Route } from '../client/routes.ts';
import { readCertificates, readScrape } from '../doctor/http-facts.ts';
import { lockClient } from './lock-client.ts';

const DENIED: readonly number[] = [Code.PermissionDenied, Code.Unauthenticated, Code.InvalidArgument];

interface Probe {
  readonly state: MemberState;
  readonly list: readonly ListedMember[] | undefined;
  readonly problem: string | undefined;
}

/** How the members' other listeners differ from their client ports. */
export interface Listeners {
  /** The credentials for the peer ports. */
  readonly peer?: Partial<ConnectionSettings> | undefined;
  /** Set if the client ports serve only gRPC: where the member at a client URL may serve its metrics. */
  readonly metricsUrlsOf?: ((url: string) => readonly string[]) | undefined;
}

export class ClusterClient implements ClusterApi {
  readonly lock: LockApi = lockClient((url, method, request) => this.call(url, method, request));
  readonly #settings: ConnectionSettings;
  readonly #listeners: Listeners;

  constructor(settings: ConnectionSettings, listeners: Listeners = {}) {
    this.#settings = settings;
    this.#listeners = listeners;
  }

  async observe(endpoints: readonly string[], wantedId?: string): Promise<ClusterView> {
    const probes = new Map<string, Promise<Probe | string>>();
    const probeOnce = (url: string): Promise<Probe | string> =>
      probes.getOrInsertComputed(url, () => this.#probe(url).catch(messageOf));
    const probeAll = (urls: readonly string[]): Promise<(Probe | string)[]> => Promise.all(urls.map(probeOnce));
    const responding = (all: readonly (Probe | string)[]): Probe[] => all.filter((each) => typeof each === 'object');
    const given = await probeAll([...new Set(endpoints)]);
    const clusterId = wantedId ?? responding(given)[0]?.state.clusterId;
    const own = (all: readonly (Probe | string)[]): Probe[] =>
      responding(all).filter(({ state }) => state.clusterId === clusterId);
    const problemOf = (probe: Probe | string): string =>
      typeof probe === 'string'
        ? probe
        : `${probe.state.url} is member ${probe.state.memberId} of cluster ${probe.state.clusterId}` +
          (probe.state.isWalDeleted === true ? `, but ${probe.problem}` : '');
    const first = bestList(own(given));
    if (clusterId === undefined || first?.list === undefined) {
      const cluster = wantedId === undefined ? '' : ` of cluster ${wantedId}`;
      throw new Error(`no voter${cluster} responds: ${given.map(problemOf).join('; ')}`);
    }
    // A member without a quorum may know one that has it, and has a newer list.
    await probeAll(first.list.flatMap(({ clientUrls }) => clientUrls));
    const best = bestList(own(await probeAll([...probes.keys()]))) ?? first;
    const members = (best.list ?? []).map(async (member) => {
      const advertised = await probeAll(member.clientUrls);
      // An advertised URL comes first, because a given one may be a load balancer.
      const probe = own([...advertised, ...given]).find(({ state }) => state.memberId === member.id);
      const problem = probe ? probe.problem : advertised.map(problemOf).join('; ') || 'it has not started';
      return { ...member, state: probe && (await this.#identified(probe.state, member)), problem };
    });
    const sorted = (await Promise.all(members)).sort((a, b) => a.name.localeCompare(b.name));
    return { clusterId, hasQuorum: best.state.isServing, members: sorted };
  }

  async status(url: string): Promise<MemberStatus> {
    return statusOf(url, rpc.decodeStatusResponse(await this.call(url, 'Maintenance/Status', EMPTY)));
  }

  async state(url: string): Promise<MemberState> {
    return (await this.#probe(url)).state;
  }

  async certificateExpiresMs(url: string): Promise<number | undefined> {
    return known(await readCertificates(await this.#route(url), this.#settings))?.[0]?.validToMs;
  }

  async reachPeer(peerUrl: string): Promise<void> {
    if (!(await this.#route(peerUrl)).isTls)
      throw new Refusal(`${peerUrl} has no TLS: follow docs/migrate-from-etcd.md, or turn TLS on`);
    await this.getFromPeer(peerUrl, '/version');
  }

  async listAtPeer(peerUrl: string): Promise<ListedMember[]> {
    return parseMembers(await this.getFromPeer(peerUrl, '/members')).map(listedOf);
  }

  async getFromPeer(peerUrl: string, path: string): Promise<string> {
    const route = await this.#route(peerUrl);
    const client = new HttpClient(route, { ...this.#settings, ...this.#listeners.peer });
    try {
      return (await client.get(path)).body;
    } catch (error) {
      throw new Error(`${peerUrl}: ${safeText(messageOf(error).trim())}`, { cause: error });
    } finally {
      client.close();
    }
  }

  async hasAuth(url: string): Promise<boolean> {
    try {
      return rpc.decodeAuthStatusResponse(await this.call(url, 'Auth/AuthStatus', EMPTY)).enabled;
    } catch (error) {
      if (error instanceof Refusal) return true;
      throw error;
    }
  }

  async addLearner(url: string, peerUrl: string): Promise<void> {
    await this.call(url, 'Cluster/MemberAdd', rpc.encodeMemberAddRequest({ peerURLs: [peerUrl], isLearner: true }));
  }

  async promote(url: string, id: string): Promise<void> {
    await this.call(url, 'Cluster/MemberPromote', rpc.encodeMemberPromoteRequest({ ID: BigInt(`0x${id}`) }));
  }

  async remove(url: string, id: string): Promise<void> {
    await this.call(url, 'Cluster/MemberRemove', rpc.encodeMemberRemoveRequest({ ID: BigInt(`0x${id}`) }));
  }

  async moveLeader(leaderUrl: string, id: string): Promise<void> {
    await this.call(leaderUrl, 'Maintenance/MoveLeader', rpc.encodeMoveLeaderRequest({ targetID: BigInt(`0x${id}`) }));
  }

  /** Without its metrics, only the peer port shows whether a member is quorate. */
  async #identified(state: MemberState, { peerUrls: [peerUrl = ''] }: ListedMember): Promise<MemberState> {
    if (!state.release.endsWith(' API')) return state;
    try {
      const { newest } = JSON.parse(await this.getFromPeer(peerUrl, '/version')) as { newest?: string };
      return { ...state, release: newest === undefined ? safeText(`etcd ${state.etcdVersion}`) : 'quorate' };
    } catch {
      return state;
    }
  }

  async #scrape(url: string, memberId: string): Promise<Scrape | undefined> {
    for (const each of [url, ...(this.#listeners.metricsUrlsOf?.(url) ?? [])]) {
      const scrape = known(await readScrape(await this.#route(each), this.#settings));
      if (scrape !== undefined && (each === url || scrape.memberId === memberId)) return scrape;
    }
    return undefined;
  }

  async #probe(url: string): Promise<Probe> {
    const response = rpc.decodeStatusResponse(await this.call(url, 'Maintenance/Status', EMPTY));
    const [linearizable, scrape] = await Promise.all([
      response.isLearner ? 'it is a learner' : this.#list(url, true).catch(messageOf),
      this.#scrape(url, statusOf(url, response).memberId),
    ]);
    const corrupt = response.errors.some(
      (text) => text.includes('CORRUPT') && text.includes(`${response.header?.memberId}`),
    );
    const fault = typeof linearizable === 'string' ? linearizable : corrupt ? 'it has the CORRUPT alarm' : undefined;
    const problem = reportsDeletedWal(response.errors) ? `${WAL_DELETED}. Without a quorum, ${SAVE_FIRST}` : fault;
    const links = scrape?.metrics.get('etcd_network_active_peers') ?? [];
    const state: MemberState = {
      ...statusOf(url, response),
      quotaUsedBytes: scrape && quotaUsedBytes(scrape),
      isServing: problem === undefined,
      release: safeText(releaseOf(scrape, response.version)),
      connectedTo: scrape && links.filter(({ value }) => value > 0).map(({ labels }) => labels['Remote'] ?? ''),
      clockOffsetMs: scrape && known(scrape.clockOffsetMs),
      settings: scrape && shownSettings(scrape),
      fileDigest: scrape && shownFileDigest(scrape),
      backupSnapshotMs:
        (scrape && Math.round(1000 * metric(scrape, 'quorate_backup_snapshot_timestamp_seconds'))) || undefined,
      startedSeconds: (scrape && metric(scrape, 'process_start_time_seconds')) || undefined,
      alarms: response.errors.flatMap((error) => /alarm:\s*(\w+)/.exec(error)?.[1] ?? []),
    };
    const list = typeof linearizable === 'string' ? await this.#list(url, false).catch(() => undefined) : linearizable;
    return { state, list, problem };
  }

  async #list(url: string, linearizable: boolean): Promise<ListedMember[]> {
    const metadata = new Metadata();
    // Without a leader, the member then responds at once.
    if (linearizable) metadata.set('hasleader', 'true');
    const response = await this.call(
      url,
      'Cluster/MemberList',
      rpc.encodeMemberListRequest({ linearizable }),
      metadata,
    );
    return rpc.decodeMemberListResponse(response).members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => ({
      id: ID.toString(16),
      name: safeText(name),
      peerUrls: peerURLs,
      clientUrls: clientURLs,
      isLearner,
    }));
  }

  async call(url: string, method: string, request: Uint8Array, metadata = new Metadata()): Promise<Uint8Array> {
    const route = await this.#route(url);
    const channel = new Channel(route, this.#settings);
    try {
      return await channel.send(`/etcdserverpb.${method}`, request, metadata);
    } catch (error) {
      const cause = failureCause(messageOf(error), route, this.#settings.cert !== '');
      // Here, one timeout covers the connection and the request.
      const text = safeText(`${url}: ${cause.replace('--dial-timeout', '--command-timeout')}`);
      const isDenied = error instanceof EtcdError && DENIED.includes(error.code);
      throw new (isDenied ? Refusal : Error)(text, { cause: error });
    } finally {
      channel.client.close();
    }
  }

  /** Without a proxy, as the members reach each other. */
  async #route(url: string): Promise<Route> {
    const settings = { ...this.#settings, endpoints: [url] };
    return (await routesOf(settings, {}, new SystemNameService(), () => {}))[0] as Route;
  }
}

function bestList(probes: readonly Probe[]): Probe | undefined {
  return probes.find(({ state }) => state.isServing) ?? probes.find(({ list }) => list !== undefined);
}

function statusOf(url: string, status: rpc.StatusResponse): MemberStatus {
  return {
    url,
    memberId: status.header?.memberId.toString(16) ?? '',
    clusterId: status.header?.clusterId.toString(16) ?? '',
    isLeader: status.leader === status.header?.memberId,
    commitIndex: status.raftIndex,
    appliedIndex: status.raftAppliedIndex,
    revision: status.header?.revision,
    databaseBytes: status.dbSizeInUse,
    fileBytes: status.dbSize,
    etcdVersion: status.version,
    clusterVersion: status.storageVersion || undefined,
    downgradeTarget: status.downgradeInfo?.enabled === true ? status.downgradeInfo.targetVersion : undefined,
    isWalDeleted: reportsDeletedWal(status.errors),
  };
}

function releaseOf(scrape: Scrape | undefined, etcdVersion: string): string {
  if (scrape === undefined || !isQuorate(scrape)) return `etcd ${etcdVersion}${scrape === undefined ? ' API' : ''}`;
  return `quorate ${scrape.metrics.get('quorate_build_info')?.[0]?.labels['version'] ?? 'of an unknown release'}`;
}

export function listedOf({ id, name, peerURLs, clientURLs, isLearner }: Member): ListedMember {
  return { id: id.toString(16), name: safeText(name), peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}
