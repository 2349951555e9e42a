/** Logs the effective configuration in the same line as etcd, which operators and tests read. */
import { join } from 'node:path';
import { goDuration } from '#core/base/go-duration.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { UrlAddress } from '#adapters/config/url-address.ts';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import type { Logger } from '#core/ports/logger.ts';

export function logSettings(logger: Logger, config: ServerConfig): void {
  const urls = (list: readonly UrlAddress[]): string[] => list.map(({ text }) => text);
  logger.info('starting an etcd server', {
    'etcd-version': ETCD_COMPAT_VERSION,
    'node-version': process.version,
    name: config.name,
    'data-dir': config.dataDir,
    'wal-dir': config.walDir,
    'member-dir': join(config.dataDir, 'member'),
    'force-new-cluster': config.forceNewCluster,
    'heartbeat-interval': goDuration(config.heartbeatMs),
    'election-timeout': goDuration(config.electionMs),
    'initial-election-tick-advance': config.initialElectionTickAdvance,
    'snapshot-count': config.snapshotCount,
    'snapshot-catchup-entries': config.snapshotCatchupEntries,
    'max-wals': config.walFilesMax,
    'initial-advertise-peer-urls': urls(config.initialAdvertisePeerUrls),
    'listen-peer-urls': urls(config.listenPeerUrls),
    'advertise-client-urls': urls(config.advertiseClientUrls),
    'listen-client-urls': urls(config.listenClientUrls),
    'listen-metrics-urls': urls(config.listenMetricsUrls),
    cors: config.httpAccess.cors,
    'host-whitelist': config.httpAccess.hostWhitelist,
    'initial-cluster': config.initialCluster.map(({ name, peerURLs }) => `${name}=${peerURLs.join()}`).join(),
    'initial-cluster-state': config.initialClusterState,
    'initial-cluster-token': config.initialClusterToken,
    'quota-backend-bytes': config.quotaBytes,
    'max-request-bytes': config.maxRequestBytes,
    'max-concurrent-streams': config.maxConcurrentStreams,
    'pre-vote': config.preVote,
    'feature-gates': config.featureGates,
    'corrupt-check-time-interval': goDuration(config.corruptCheckMs),
    'downgrade-check-interval': goDuration(config.downgradeCheckMs),
    'v2-deprecation': 'write-only',
  });
}
