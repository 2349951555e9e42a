/** Establishes which cluster and member a machine belongs to. Names repeat and files get copied, so IDs and addresses decide. */
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import type { KnownCluster } from '#member/bootstrap/repair/known-peers.ts';
import { readInstalled, type Installed } from './config-file.ts';
import type { Host } from './host.ts';
import { acceptsConnections } from './preflight.ts';
import { readRecord } from './record.ts';
import { Refusal, type Context } from './steps.ts';
import { endpointsOf, labelOf, type ClusterApi, type ClusterView, type ListedMember } from './view.ts';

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
  return {
    endpoints: [...new Set([...own, ...given, ...(readRecord(layout)?.endpoints ?? [])])],
    clusterId: installed && knownCluster(installed)?.clusterId.toString(16),
  };
}

/** The member's client URL, and those of its cluster's voters. Its files hold only peer URLs, so a peer is asked. */
export async function memberEndpoints(api: ClusterApi, installed: Installed): Promise<string[]> {
  const { clientUrl, peerUrl, config } = installed;
  const known = knownCluster(installed)?.members;
  const peerUrls = (known ?? config.initialCluster).flatMap(({ peerURLs }) => peerURLs);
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

/** undefined if `member` is the one that this machine has. */
export async function whyNotOwn(
  host: Host,
  installed: Installed,
  view: ClusterView,
  member: ListedMember,
): Promise<string | undefined> {
  const { machine, peerUrl } = installed;
  if (!member.peerUrls.includes(peerUrl)) return `${labelOf(member)} is not at ${peerUrl}`;
  const known = knownCluster(installed);
  const [memberId, clusterId] = [known?.memberId.toString(16), known?.clusterId.toString(16)];
  if (known !== undefined && (memberId !== member.id || clusterId !== view.clusterId))
    return `the data here is that of member ${memberId} of cluster ${clusterId}`;
  return (await host.hasAddress(machine.address)) ? undefined : `${machine.address} is not an address of this machine`;
}

/** Whether the files describe another machine's member, as on a clone. A member that runs here may be behind NAT. */
export async function isCopied(host: Host, { machine, config }: Installed): Promise<boolean> {
  return !host.isRunning(config.dataDir) && !(await host.hasAddress(machine.address));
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
