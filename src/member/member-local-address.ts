/** From which of its own addresses a member dials others, where feature gate SetMemberLocalAddr asks for one. */
import { BlockList, isIP } from 'node:net';
import type { ServerConfig } from '../config/server-config.ts';
import type { Logger } from '../ports/logger.ts';

/** Addresses that other machines do not know this one by. */
const UNSUITABLE = new BlockList();
UNSUITABLE.addSubnet('127.0.0.0', 8, 'ipv4');
UNSUITABLE.addAddress('0.0.0.0', 'ipv4');
UNSUITABLE.addAddress('::1', 'ipv6');
UNSUITABLE.addAddress('::', 'ipv6');

type Config = Pick<ServerConfig, 'initialAdvertisePeerUrls' | 'featureGates'>;

/** The first suitable one of --initial-advertise-peer-urls, in the order of their texts, as in etcd; undefined: the system chooses. */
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
