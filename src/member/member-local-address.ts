/** Chooses the source address for connections to peers (feature gate SetMemberLocalAddr). */
import { BlockList, isIP } from 'node:net';
import type { ServerConfig } from '../config/server-config.ts';
import type { Logger } from '../ports/logger.ts';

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
