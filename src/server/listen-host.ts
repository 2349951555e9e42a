/** Maps the host of a listen URL to an address for Node, with the meaning that it has in Go and therefore in etcd. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

const ALL_OF_IPV4 = '0.0.0.0';

/**
 * Returns undefined for all addresses. In Go, 0.0.0.0 includes IPv6; here it does not if `all` has an IPv6 listener on
 * the same port, which would conflict. For a name such as localhost, an IPv4 address is preferred, as in Go.
 */
export async function listenHost(
  { host, port }: HostAndPort,
  all: readonly HostAndPort[],
): Promise<string | undefined> {
  if (host === ALL_OF_IPV4) {
    return all.some((other) => other.port === port && other.host.includes(':')) ? host : undefined;
  }
  if (host === '' || isIP(host) !== 0) return host;
  const found = await lookup(host, { all: true });
  return (found.find(({ family }) => family === 4) ?? found[0])?.address;
}
