/** Establishes which cluster and member a machine belongs to. Names repeat and files get copied, so IDs and addresses decide. */
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import type { KnownCluster } from '#member/bootstrap/repair/known-peers.ts';
import { readInstalled, type Installed } from './config-file.ts';
import type { Host } from './host.ts';
import { urlOf } from './machine.ts';
import { acceptsConnections } from './preflight.ts';
import { readRecord } from './record.ts';
import { Refusal, type Context } from './steps.ts';
import { endpointsOf, labelOf, type ClusterApi, type ClusterView, type ListedMember, type MemberView } from './view.ts';
import { hasLog } from './wal-directory.ts';

const ON_EVERY_MACHINE = /^(?:|0\.0\.0\.0|::1?|localhost|127\..*)$/;

export interface ClusterAddress {
  readonly endpoints: readonly string[];
  /** undefined: the cluster of the first endpoint that responds. */
  readonly clusterId?: string | undefined;
}

/** This machine's cluster, through every member that the machine knows of. Its own member comes first. */
export async function locateCluster(context: Context, given: readonly string[] = []): Promise<ClusterAddress> {
  const { layout } = context.host;
  const installed = readInstalled(layout);
  const own = installed === undefined ? [] : await memberEndpoints(context.connect(), installed);
  const record = readRecord(layout);
  const knownId = installed && knownCluster(installed)?.clusterId.toString(16);
  // Another cluster may have taken a recorded address. Data may be newer than the record, as after a restore by hand.
  const recordedId = record !== undefined && 'clusterId' in record ? record.clusterId : undefined;
  return {
    endpoints: [...new Set([...own, ...given, ...(record?.endpoints ?? [])])],
    clusterId: knownId ?? (installed && hasLog(installed.config) ? undefined : recordedId),
  };
}

/** The member's client URL, and those of its cluster's voters. Its files hold only peer URLs, so a peer is asked. */
export async function memberEndpoints(api: ClusterApi, installed: Installed): Promise<string[]> {
  const { clientUrl, peerUrl } = installed;
  const known = knownCluster(installed)?.members;
  const peerUrls = knownPeerUrls(installed);
  if (peerUrls.every((url) => url === peerUrl)) return [clientUrl];
  const isKnown = (member: ListedMember): boolean =>
    known?.some(({ id }) => id.toString(16) === member.id) ?? member.peerUrls.includes(peerUrl);
  const ask = async (url: string): Promise<ListedMember[]> => {
    const members = await api.listAtPeer(url);
    if (!members.some(isKnown)) throw new Error(`${url} belongs to another cluster`);
    return members;
  };
  const members = await ask(peerUrl)
    .catch(() => Promise.any(peerUrls.filter((url) => url !== peerUrl).map(ask)))
    .catch(() => []);
  return [...new Set([clientUrl, ...endpointsOf(members)])];
}

/** Including the member's own. */
export function knownPeerUrls(installed: Installed): string[] {
  return (knownCluster(installed)?.members ?? installed.config.initialCluster).flatMap(({ peerURLs }) => peerURLs);
}

/** undefined if `member` is the one that this machine has. */
export async function whyNotOwn(
  context: Context,
  installed: Installed,
  view: ClusterView,
  member: MemberView,
): Promise<string | undefined> {
  const { machine, peerUrl } = installed;
  if (!member.peerUrls.includes(peerUrl)) return `${labelOf(member)} is not at ${peerUrl}`;
  const known = knownCluster(installed);
  const [memberId, clusterId] = [known?.memberId.toString(16), known?.clusterId.toString(16)];
  if (known !== undefined && (memberId !== member.id || clusterId !== view.clusterId))
    return `the data here is that of member ${memberId} of cluster ${clusterId}`;
  const isHere = (await hasOwnAddress(context.host, installed)) || (await servesHere(context, installed, member));
  return isHere ? undefined : `${machine.address} is not an address of this machine`;
}

/** Whether the data here is that member's, or a copy of it. */
export function hasDataOf(installed: Installed, { clusterId }: ClusterView, { id }: ListedMember): boolean {
  const known = knownCluster(installed);
  return known?.memberId.toString(16) === id && known.clusterId.toString(16) === clusterId;
}

/** Behind NAT, the machine has only the address at which the member listens. */
async function hasOwnAddress(host: Host, { machine, config }: Installed): Promise<boolean> {
  const listening = config.listenPeerUrls.flatMap((url) =>
    url.kind === 'tcp' && !ON_EVERY_MACHINE.test(url.host) ? url.host : [],
  );
  return (await Promise.all([machine.address, ...listening].map((address) => host.hasAddress(address)))).includes(true);
}

/** For a member that listens on all interfaces. A clone may run too, but another process then responds at the advertised URL. */
async function servesHere(context: Context, { config }: Installed, { id, state }: MemberView): Promise<boolean> {
  const local = config.listenClientUrls.find((url) => url.kind === 'tcp' && ON_EVERY_MACHINE.test(url.host));
  if (local?.kind !== 'tcp' || !context.host.isRunning(config.dataDir)) return false;
  const here = await context
    .connect()
    .state(urlOf('127.0.0.1', local.port))
    .catch(() => undefined);
  if (here?.memberId !== id) return false;
  // Some routers do not lead a machine back to its own public address.
  if (state === undefined) return here.isServing;
  return here.startedSeconds !== undefined && here.startedSeconds === state.startedSeconds;
}

/** Whether the files describe another machine's member, as on a clone. A member that runs here may be behind NAT. */
export async function isCopied(host: Host, installed: Installed): Promise<boolean> {
  return !host.isRunning(installed.config.dataDir) && !(await hasOwnAddress(host, installed));
}

/** A copy must not start beside its original, whose health would also pass for its own. */
export async function requireOriginal(host: Host, installed: Installed | undefined): Promise<void> {
  if (installed === undefined || !(await acceptsConnections(installed.peerUrl)) || !(await isCopied(host, installed)))
    return;
  throw new Refusal(
    `${host.layout.configFile} describes ${installed.machine.name}, which runs on another machine: ` +
      'to add this machine, run `quorate join` with its own --name and --address',
  );
}

/** undefined if the member never had a peer, or if its data is lost or unreadable. */
function knownCluster({ config }: Installed): KnownCluster | undefined {
  try {
    return new DataDirectory(new NodeFileSystem(), config).read('peers');
  } catch {
    return undefined;
  }
}
