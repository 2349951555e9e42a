/** The production peer network: etcd's peer protocol over HTTP. */
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import { HttpPeerCalls } from '#adapters/peer/http-peer-calls.ts';
import { HttpPeerTransport } from '#adapters/peer/http-peer-transport.ts';
import type { NameLookup } from '#adapters/peer/name-lookup.ts';
import type { PeerTls } from '#adapters/peer/peer-tls.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import { BlockList, isIP } from 'node:net';
import type { Logger } from '#core/ports/logger.ts';
import { requestMs } from './raft-settings.ts';

export interface PeerNetworkDeps {
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly metrics: EtcdMetrics;
  readonly tls: PeerTls | undefined;
  readonly names: NameLookup;
  readonly onUncaught?: ((error: unknown) => void) | undefined;
}

export function httpPeerNetwork(config: ServerConfig, deps: PeerNetworkDeps): PeerNetwork {
  const { clock, logger, metrics, tls, names, onUncaught } = deps;
  const localAddress = memberLocalAddress(config, logger.child('peer'));
  // Both as in etcd: they grow with the election timeout, which an operator raises for a distant cluster.
  const dialMs = 1000 + config.electionMs;
  const responseMs = requestMs(config);
  return {
    transport: ({ id, clusterId, peerURLs }) =>
      new HttpPeerTransport({
        self: { id, clusterId, serverVersion: ETCD_COMPAT_VERSION, urls: peerURLs },
        listenUrls: config.listenPeerUrls.map(({ text }) => text),
        clock,
        tls,
        names,
        localAddress,
        logger: logger.child('peer'),
        metrics: metrics.network,
        timing: { dialMs, responseMs, readMs: config.raftReadTimeoutMs, writeMs: config.raftWriteTimeoutMs },
        reusePort: config.reusePort,
        onUncaught,
      }),
    calls: (clusterId) => new HttpPeerCalls({ clock, tls, names, localAddress, clusterId, dialMs, responseMs }),
  };
}

// Chooses the source address for connections to peers (feature gate SetMemberLocalAddr).

/** Loopback and unspecified addresses, which do not identify this machine to others. */
const UNSUITABLE = new BlockList();
UNSUITABLE.addSubnet('127.0.0.0', 8, 'ipv4');
UNSUITABLE.addAddress('0.0.0.0', 'ipv4');
UNSUITABLE.addAddress('::1', 'ipv6');
UNSUITABLE.addAddress('::', 'ipv6');

type Config = Pick<ServerConfig, 'initialAdvertisePeerUrls' | 'featureGates'>;

/**
 * Returns the first suitable IP address in the sorted --initial-advertise-peer-urls, as etcd does. undefined: the OS
 * chooses.
 */
export function memberLocalAddress(config: Config, logger: Logger): string | undefined {
  if (!config.featureGates.SetMemberLocalAddr) return undefined;
  const urls = config.initialAdvertisePeerUrls.toSorted((a, b) => (a.text < b.text ? -1 : 1));
  const advertised = { 'advertise-peer-urls': urls.map(({ text }) => text) };
  logger.info('searching for a suitable member local address in AdvertisePeerURLs', advertised);
  const found = urls.flatMap((url) => (url.kind === 'tcp' ? [url.host] : [])).find(isSuitable);
  if (found === undefined) {
    logger.warn('unable to set a member local address due to lack of suitable local addresses', advertised);
  } else {
    logger.info('setting member local address', { LocalAddr: found });
  }
  return found;
}

function isSuitable(host: string): boolean {
  const family = isIP(host);
  return family !== 0 && !UNSUITABLE.check(host, family === 4 ? 'ipv4' : 'ipv6');
}
