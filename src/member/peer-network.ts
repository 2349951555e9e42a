/** The production peer network: etcd's peer protocol over HTTP. */
import type { ServerConfig } from '../config/server-config.ts';
import { ETCD_COMPAT_VERSION } from '../config/version.ts';
import type { RootLogger } from '../observability/logger.ts';
import type { EtcdMetrics } from '../observability/etcd-metrics.ts';
import { HttpPeerCalls } from '../peer/http-peer-calls.ts';
import { HttpPeerTransport } from '../peer/http-peer-transport.ts';
import type { NameLookup } from '../peer/name-lookup.ts';
import type { PeerTls } from '../peer/peer-tls.ts';
import type { Clock } from '../ports/clock.ts';
import type { PeerNetwork } from '../server/peers/peer-transport.ts';
import { memberLocalAddress } from './member-local-address.ts';

/** Short, so that an unresponsive peer does not delay start-up for long. */
const DIAL_MS = 1000;

export interface PeerNetworkDeps {
  readonly clock: Clock;
  readonly logger: RootLogger;
  readonly metrics: EtcdMetrics;
  readonly tls: PeerTls | undefined;
  readonly names: NameLookup;
}

export function httpPeerNetwork(config: ServerConfig, deps: PeerNetworkDeps): PeerNetwork {
  const { clock, logger, metrics, tls, names } = deps;
  const localAddress = memberLocalAddress(config, logger.child('peer'));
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
        timing: { readMs: config.raftReadTimeoutMs, writeMs: config.raftWriteTimeoutMs },
        reusePort: config.reusePort,
      }),
    calls: (clusterId) => new HttpPeerCalls({ clock, tls, names, localAddress, clusterId, dialMs: DIAL_MS }),
  };
}
