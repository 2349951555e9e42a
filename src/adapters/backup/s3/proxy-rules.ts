/** Chooses the proxy for a request from HTTP_PROXY, HTTPS_PROXY and NO_PROXY. Lower-case names take precedence, as in the AWS CLI. */
import { BlockList, isIP } from 'node:net';
import { redactUrl } from '#core/base/redact-url.ts';

export interface Destination {
  /** A name or an IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

/** Returns undefined for a direct connection. Throws if the variable that applies names no HTTP proxy. */
export function proxyFor(
  scheme: 'http' | 'https',
  destination: Destination,
  environment: NodeJS.ProcessEnv,
): URL | undefined {
  const read = (name: string): string => environment[name.toLowerCase()] || environment[name] || '';
  const variable = `${scheme.toUpperCase()}_PROXY`;
  const value = read(variable).trim();
  if (value === '') return undefined;
  const exclusions = read('NO_PROXY')
    .toLowerCase()
    .split(/[\s,]+/);
  if (exclusions.some((entry) => excludes(entry, destination))) return undefined;
  const proxy = URL.parse(value.includes('://') ? value : `http://${value}`);
  // An unescaped `/`, `?` or `#` in the password moves the real host out of the authority.
  if (proxy !== null && /^https?:$/.test(proxy.protocol) && !/@/.test(proxy.pathname + proxy.search + proxy.hash)) {
    return proxy;
  }
  throw new Error(
    `${variable}=${redactUrl(value)} is not an HTTP proxy: use http://host:port or https://host:port, ` +
      `or add ${destination.host} to NO_PROXY`,
  );
}

/** An entry is `*`, a CIDR range, or an IP address or a domain with an optional port. A domain includes its subdomains. */
function excludes(entry: string, { host, port }: Destination): boolean {
  if (entry === '*') return true;
  const [, network, bits] = /^(.+)\/(\d+)$/.exec(entry) ?? [];
  if (network !== undefined) return isInRange(host, network, Number(bits));
  const [, name = entry, onlyPort] = /^\[(.+)\](?::(\d+))?$/.exec(entry) ?? /^([^:]+):(\d+)$/.exec(entry) ?? [];
  if (onlyPort !== undefined && Number(onlyPort) !== port) return false;
  if (isIP(host) !== 0) return isInRange(host, name, isIP(name) === 4 ? 32 : 128);
  const domain = name.replace(/^\*?\./, '');
  return domain !== '' && `.${host.toLowerCase()}`.endsWith(`.${domain}`);
}

function isInRange(host: string, network: string, bits: number): boolean {
  const version = isIP(network);
  if (version === 0 || isIP(host) !== version || bits > (version === 4 ? 32 : 128)) return false;
  const family = version === 4 ? 'ipv4' : 'ipv6';
  const range = new BlockList();
  range.addSubnet(network, bits, family);
  return range.check(host, family);
}
