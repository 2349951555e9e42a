/** Determines the initial cluster of a member without data: from the flags, DNS SRV records or a discovery service. */
import { messageOf } from '#core/base/thrown.ts';
import { parseInitialCluster } from '#adapters/config/initial-cluster.ts';
import { ConfigError } from '#adapters/config/config-error.ts';
import type { RegistryDiscovery, SrvDiscovery } from '#adapters/config/discovery-config.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { checkAdvertised } from '#adapters/discovery/advertised-match.ts';
import type { NameService } from '#adapters/discovery/name-service.ts';
import { memberId } from '#core/membership/ids.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { InitialMember } from '#server/raft/bootstrap.ts';

export interface InitialCluster {
  /** Includes this member. */
  readonly members: readonly InitialMember[];
  /** An input to the member IDs. */
  readonly token: string;
  /** For a joining member, whose cluster may spell the URLs differently. Default: they must be spelled alike. */
  readonly names?: Pick<NameService, 'address'>;
}

/** Rejects with an Error of one line. */
export type FindInitialCluster = (config: ServerConfig, signal: AbortSignal) => Promise<InitialCluster>;

export interface InitialClusterDeps {
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly signal?: AbortSignal | undefined;
  /** Resolves host names. Default: the system's resolver. */
  readonly names?: NameService | undefined;
}

/** The initial cluster as the flags list it, without validation. */
export function listedInitialCluster({ initialCluster, initialClusterToken }: ServerConfig): InitialCluster {
  return { members: initialCluster, token: initialClusterToken };
}

/** The discovery modules are loaded on demand. */
export async function findInitialCluster(config: ServerConfig, deps: InitialClusterDeps): Promise<InitialCluster> {
  const { discovery } = config;
  if (discovery?.kind === 'registry') return fromRegistry(config, discovery, deps);
  const initialCluster =
    discovery === undefined ? listedInitialCluster(config) : await fromSrv(config, discovery, deps);
  // A joining member's URLs were registered when it was added.
  if (config.initialClusterState === 'existing') return { ...initialCluster, names: await nameService(deps) };
  await matchOwnEntry(config, initialCluster, deps);
  return initialCluster;
}

async function nameService({ names, signal }: InitialClusterDeps): Promise<NameService> {
  return names ?? new (await import('#adapters/discovery/system-name-service.ts')).SystemNameService(undefined, signal);
}

async function matchOwnEntry(
  config: ServerConfig,
  { members }: InitialCluster,
  deps: InitialClusterDeps,
): Promise<void> {
  const advertised = config.initialAdvertisePeerUrls.map(({ text }) => text);
  const listed = members.find(({ name }) => name === config.name)?.peerURLs ?? [];
  if (listed.join() === advertised.join()) return;
  await checkAdvertised(config.name, listed, advertised, { ...deps, names: await nameService(deps) });
}

async function fromSrv(
  config: ServerConfig,
  discovery: SrvDiscovery,
  deps: InitialClusterDeps,
): Promise<InitialCluster> {
  const { clusterFromSrv } = await import('#adapters/discovery/srv-cluster.ts');
  const query = {
    ...discovery,
    memberName: config.name,
    advertised: config.initialAdvertisePeerUrls.filter((url) => url.kind === 'tcp'),
  };
  const logger = deps.logger.child('discovery');
  try {
    const text = await clusterFromSrv(query, await nameService(deps), logger);
    for (const node of text.split(',')) logger.info('got bootstrap from DNS for etcd-server', { node });
    return { members: parseInitialCluster(text), token: config.initialClusterToken };
  } catch (error) {
    throw new Error(`error setting up initial cluster: ${messageOf(error)}`, { cause: error });
  }
}

async function fromRegistry(
  config: ServerConfig,
  discovery: RegistryDiscovery,
  deps: InitialClusterDeps,
): Promise<InitialCluster> {
  if (config.initialClusterState === 'existing') {
    throw new Error('discovery URL should not be set when joining existing initial cluster');
  }
  const { token } = discovery;
  const { joinThroughRegistry } = await import('#adapters/discovery/registry.ts');
  const { GrpcRegistryClient } = await import('#adapters/discovery/grpc-registry-client.ts');
  const logger = deps.logger.child('discovery');
  const peerURLs = config.initialAdvertisePeerUrls.map(({ text }) => text);
  const id = memberId(sha1, peerURLs, token);
  const entry = peerURLs.map((url) => `${config.name}=${url}`).join(',');
  logger.info('Bootstrapping cluster using v3 discovery.', { 'discovery-endpoints': discovery.endpoints });
  try {
    const client = new GrpcRegistryClient(discovery);
    const text = await joinThroughRegistry({ token, id, entry }, { ...deps, client, logger }).finally(() =>
      client.close(),
    );
    logger.info('discovery joined cluster successfully', { cluster: text });
    return { members: parseRegistryMembers(text, config.name, peerURLs), token };
  } catch (error) {
    throw new Error(`failed to join discovery cluster (${messageOf(error)})`, { cause: error });
  }
}

/** Validates the registry's list. Other members wrote it, so names and URLs may collide. */
function parseRegistryMembers(text: string, name: string, peerURLs: readonly string[]): InitialMember[] {
  let members: InitialMember[];
  try {
    members = parseInitialCluster(text);
  } catch (error) {
    if (error instanceof ConfigError) throw new Error('discovery: invalid peer URL', { cause: error });
    throw error;
  }
  const urls = members.flatMap((member) => member.peerURLs);
  if (new Set(urls).size < urls.length) throw new Error(`discovery cluster ${text} has duplicate url`);
  const own = members.find((member) => member.name === name);
  if (own?.peerURLs.join() !== peerURLs.join()) {
    throw new Error(`discovery cluster ${text}: another member has the name ${JSON.stringify(name)}, too`);
  }
  return members;
}
