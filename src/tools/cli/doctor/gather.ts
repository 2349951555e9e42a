/**
 * Gathers the facts of the cluster that the first responding endpoint belongs to.
 *
 * It probes the given endpoints, and then every advertised client URL. A response counts for the member whose ID it
 * carries, whatever the URL: an endpoint may be a load balancer, and several members may advertise localhost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SystemNameService } from '#adapters/discovery/system-name-service.ts';
import type { CheckName } from '../../doctor/checks.ts';
import {
  CATCH_UP_MS,
  isQuorate,
  known,
  metric,
  Missing,
  type ClusterFacts,
  type MemberFacts,
  type ReportedState,
  type Observed,
  type PeerPort,
  type StrayEndpoint,
} from '../../doctor/facts.ts';
import type { Member } from '#core/gen/rpc.ts';
import { tlsFiles } from '../client/channel.ts';
import type { ConnectionSettings } from '../client/options.ts';
import { routesOf, type Route } from '../client/routes.ts';
import { readHashes } from './hashes.ts';
import { certificateOf, readScrape } from './http-facts.ts';
import { stateOf } from './member-state.ts';
import { examinePeerPort } from './peer-ports.ts';
import { observe, Prober, PROXY, readStatus, type Probe, type RpcProbe, type Session } from './prober.ts';
import { differingViews } from './views.ts';
import { watchMember } from './watch.ts';

const POLL_MS = 250;
const NOT_REACHED = new Missing('not reached');

export interface GatherOptions {
  readonly settings: ConnectionSettings;
  readonly session: Session | undefined;
  readonly metricsUrls: readonly string[];
  readonly skipped: readonly CheckName[];
  /** undefined: no hashes are read. */
  readonly hashTimeoutMs: number | undefined;
}

/** The probes that concern one member. */
interface Sources {
  readonly id: string;
  readonly listed: Member | undefined;
  readonly advertised: readonly Probe[];
  /** Those whose RPCs this member served. */
  readonly reached: readonly Probe[];
  readonly rpc: RpcProbe | undefined;
  /** The one that returned this member's metrics. */
  readonly scraped: Probe | undefined;
}

export async function gatherFacts(options: GatherOptions): Promise<ClusterFacts> {
  const prober = new Prober(options.settings, options.session, !options.skipped.includes('authentication'));
  try {
    return await gather(prober, options);
  } finally {
    prober.close();
  }
}

async function gather(prober: Prober, options: GatherOptions): Promise<ClusterFacts> {
  const { settings, metricsUrls, hashTimeoutMs } = options;
  const routes = await routesOf(settings, process.env, new SystemNameService(), () => {});
  const given = await Promise.all([
    ...Array.from(Map.groupBy(routes, ({ endpoint }) => endpoint).values(), (each) => prober.probe(each)),
    ...metricsUrls.map((url) => probeMetrics(url, settings)),
  ]);
  const rpcs = given.flatMap(({ rpc }) => known(rpc) ?? []);
  const clusterId = rpcs.find((rpc) => rpc.clusterId !== undefined)?.clusterId;
  const list = memberList(rpcs.filter((rpc) => rpc.clusterId === clusterId));
  const listed = known(list);
  const advertised = await Promise.all((listed ?? []).map((member) => probeAdvertised(prober, member, settings)));
  const all = [...new Set([...given, ...advertised.flat()])];
  const own = all.filter((probe) => !isForeign(probe, all, clusterId));
  const ids = listed?.map(({ ID }) => ID.toString(16)) ?? [...new Set(own.flatMap((probe) => idOf(probe) ?? []))];
  const sources = ids.map((id, at) => sourcesOf(id, listed?.[at], advertised[at] ?? [], own));

  const commitIndex = Math.max(0, ...sources.map((each) => known(firstState(each))?.commitIndex ?? 0));
  const servingIds = sources.flatMap(({ id, rpc }) => (rpc !== undefined && rpc.readError === undefined ? id : []));
  const [members, views] = await Promise.all([
    Promise.all(sources.map((each) => memberFacts(each, { commitIndex, servingIds }, options))),
    differingViews(sources, settings),
  ]);
  const voters = sources.flatMap(({ rpc }, at) => (members[at]?.isLearner === true ? [] : (rpc ?? [])));
  // An endpoint of a member that is down is reported with that member.
  const isOfAbsentMember = (probe: Probe): boolean =>
    idOf(probe) === undefined && sources.some((each) => each.reached.length === 0 && each.advertised.includes(probe));
  const isOfMember = (probe: Probe): boolean => own.includes(probe) && ids.includes(idOf(probe) ?? '');
  const cert = all.some(({ route }) => route.isTls) ? tlsFiles(settings).cert : null;
  return {
    nowMs: Date.now(),
    missingList: list instanceof Missing ? list : undefined,
    members: members.toSorted((a, b) => a.name.localeCompare(b.name)),
    strays: given.filter((probe) => !isOfMember(probe) && !isOfAbsentMember(probe)).map(strayOf),
    differingViews: views,
    ownCertificate: cert === null ? undefined : certificateOf(cert),
    hashes: hashTimeoutMs === undefined || ids.length < 2 ? undefined : await readHashes(voters, hashTimeoutMs),
  };
}

async function routeTo(url: string, settings: ConnectionSettings): Promise<Route> {
  const direct = { ...settings, endpoints: [url], srv: { ...settings.srv, domain: '' } };
  return (await routesOf(direct, process.env, new SystemNameService(), () => {}))[0] as Route;
}

async function probeMetrics(url: string, settings: ConnectionSettings): Promise<Probe> {
  const route = await routeTo(url, settings);
  const scrape = await readScrape(route, settings);
  return { route, scrape, certificates: [], rpc: scrape instanceof Missing ? scrape : NOT_REACHED };
}

async function probeAdvertised(prober: Prober, { clientURLs }: Member, settings: ConnectionSettings): Promise<Probe[]> {
  const routes = await Promise.all(clientURLs.map((url) => observe(routeTo(url, settings))));
  return Promise.all(routes.flatMap((route) => known(route) ?? []).map((route) => prober.probe([route])));
}

/** Prefers the list of a member that serves, because that of another may be outdated. */
function memberList(rpcs: readonly RpcProbe[]): Observed<readonly Member[]> {
  const listing = rpcs.filter(({ list }) => !(list instanceof Missing));
  const list = (listing.find(({ readError }) => readError === undefined) ?? listing[0] ?? rpcs[0])?.list ?? NOT_REACHED;
  return list instanceof Missing ? list : list.members;
}

function idOf({ rpc, scrape }: Probe): string | undefined {
  return known(rpc)?.memberId ?? known(scrape)?.memberId;
}

/** IDs derive from the configuration, so two clusters may share them. The start times of their processes differ. */
function isForeign(probe: Probe, all: readonly Probe[], clusterId: string | undefined): boolean {
  if ((known(probe.rpc)?.clusterId ?? clusterId) !== clusterId) return true;
  const scrape = known(probe.scrape);
  const first = all.flatMap((each) => known(each.scrape) ?? []).find(({ memberId }) => memberId === scrape?.memberId);
  const started = 'process_start_time_seconds';
  return scrape !== undefined && first !== undefined && metric(scrape, started) !== metric(first, started);
}

function strayOf(probe: Probe): StrayEndpoint {
  const { route, certificates, rpc } = probe;
  const stray = { url: route.endpoint, certificates, requires: rpc instanceof Missing ? rpc : rpc.requires };
  if (known(rpc)?.list === PROXY) return { ...stray, kind: 'proxy', reason: `${stray.url} ${PROXY.reason}` };
  const id = idOf(probe);
  if (id !== undefined) {
    const clusterId = known(rpc)?.clusterId;
    const server = `member ${id}${clusterId === undefined ? '' : ` of cluster ${clusterId}`}`;
    return { ...stray, kind: 'foreign', reason: `${stray.url} leads to another cluster or member: ${server}` };
  }
  if (rpc instanceof Missing) return { ...stray, kind: 'unreachable', reason: rpc.reason };
  const cause = rpc.status instanceof Missing ? rpc.status.reason : 'its status names no member';
  return { ...stray, kind: 'unidentified', reason: `${stray.url}: ${cause}` };
}

function sourcesOf(
  id: string,
  listed: Member | undefined,
  advertised: readonly Probe[],
  own: readonly Probe[],
): Sources {
  const reached = own.filter(({ rpc }) => known(rpc)?.memberId === id);
  const rpcs = reached.flatMap(({ rpc }) => known(rpc) ?? []);
  const rpc = rpcs.find(({ status }) => !(status instanceof Missing)) ?? rpcs[0];
  // A client port is preferred, because it also serves the command line. An advertised one is no load balancer.
  const direct = advertised.filter((probe) => reached.includes(probe));
  const scraped = [...direct, ...reached, ...own].find(({ scrape }) => known(scrape)?.memberId === id);
  return { id, listed, advertised, reached, rpc, scraped };
}

function scrapeOf({ scraped, reached }: Sources): MemberFacts['scrape'] {
  const failed = reached.find(({ scrape }) => scrape instanceof Missing);
  return (scraped ?? failed)?.scrape ?? new Missing('its metrics were not reached');
}

function firstState(sources: Sources): Observed<ReportedState> {
  return stateOf(sources.rpc?.status ?? NOT_REACHED, scrapeOf(sources));
}

async function memberFacts(
  sources: Sources,
  { commitIndex, servingIds }: { readonly commitIndex: number; readonly servingIds: readonly string[] },
  options: GatherOptions,
): Promise<MemberFacts> {
  const { settings, skipped } = options;
  const { id, listed, reached, advertised, scraped } = sources;
  const state = firstState(sources);
  const first = scrapeOf(sources);
  const peerIds = servingIds.includes(id) ? servingIds.filter((other) => other !== id) : [];
  const [entriesBehind, peerPorts, scrape] = await Promise.all([
    skipped.includes('lag') ? new Missing('skipped') : awaitCatchUp(sources, commitIndex, settings),
    examinePeerPorts(sources, options),
    scraped === undefined || first instanceof Missing
      ? first
      : watchMember(scraped.route, first, { settings, skipped, peerIds }),
  ]);
  return {
    id,
    name: listed?.name || id,
    isLearner: listed?.isLearner ?? known(state)?.isLearner ?? false,
    hasStarted: listed?.name !== '' || !(state instanceof Missing),
    ports: reached.map(({ route, certificates, rpc }) => {
      const { readError, requires } = rpc as RpcProbe;
      return { url: route.endpoint, isTls: route.isTls, certificates, readError, requires };
    }),
    deadUrls: advertised.filter((probe) => !reached.includes(probe)).map(strayOf),
    peerPorts,
    state,
    scrape,
    entriesBehind,
  };
}

function examinePeerPorts(sources: Sources, { settings, skipped }: GatherOptions): Promise<PeerPort[]> {
  const scrape = known(scrapeOf(sources));
  const options = {
    checksCertificates: !skipped.includes('peer-certificates'),
    checksAccess: !skipped.includes('authentication') && sources.reached.length > 0,
    mayServeKeys: scrape === undefined || !isQuorate(scrape),
  };
  const examine = async (url: string): Promise<PeerPort> => {
    const port = await observe(routeTo(url, settings).then((route) => examinePeerPort(route, settings, options)));
    return port instanceof Missing ? { url, certificates: port, access: port } : port;
  };
  return Promise.all((sources.listed?.peerURLs ?? []).map(examine));
}

/** Members are probed at different times, so a difference between their indexes is a lag only if it lasts. */
async function awaitCatchUp(
  sources: Sources,
  commitIndex: number,
  settings: ConnectionSettings,
): Promise<Observed<number>> {
  const deadlineMs = performance.now() + CATCH_UP_MS;
  for (let state = firstState(sources); ; state = await currentState(sources, settings)) {
    if (state instanceof Missing) return state;
    const behind = Math.max(0, commitIndex - state.appliedIndex);
    if (behind === 0 || performance.now() > deadlineMs) return behind;
    await sleep(POLL_MS);
  }
}

async function currentState(
  { id, rpc, scraped }: Sources,
  settings: ConnectionSettings,
): Promise<Observed<ReportedState>> {
  if (rpc !== undefined && !(rpc.status instanceof Missing)) return stateOf(await readStatus(rpc.call), NOT_REACHED);
  const scrape = scraped && known(await readScrape(scraped.route, settings));
  return stateOf(NOT_REACHED, scrape?.memberId === id ? scrape : NOT_REACHED);
}
