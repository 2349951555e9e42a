/** The URLs of options that say where to listen and what to advertise. */
import { isIP } from 'node:net';

export type UrlAddress = TcpAddress | UnixAddress;

interface AddressBase {
  /** As advertised: the scheme in lower case, the rest as given. */
  readonly text: string;
  /** https or unixs. */
  readonly secure: boolean;
}

export interface TcpAddress extends AddressBase {
  readonly kind: 'tcp';
  /** Without the brackets of an IPv6 address, and with its zone as sockets take it (`fe80::1%eth0`); may be empty. */
  readonly host: string;
  /** 0: any free one. */
  readonly port: number;
}

export interface UnixAddress extends AddressBase {
  readonly kind: 'unix';
  /** The socket's file; unix://localhost:2379 means a file localhost:2379 in the working directory. */
  readonly path: string;
}

/** An invalid URL. The message gives the reason, and the caller adds the URL. */
export class UrlProblem extends Error {
  override readonly name = 'UrlProblem';
}

const SCHEME = /^([a-zA-Z][a-zA-Z0-9+.-]*):\/\//;
/** The forms unix:path and unix:/path, without two slashes after the scheme. */
const SHORT_UNIX = /^(unixs?):(\/?[^/].*)$/is;
const HOST_PORT = /^(?:\[([^[\]]*)\]|([^:[\]]*)):(\d*)$/;
const PORT_MAX = 65535;

/** Throws UrlProblem. Spaces around the text are dropped. */
export function parseUrlAddress(given: string): UrlAddress {
  const url = given.trim();
  const [, shortScheme, shortPath] = SHORT_UNIX.exec(url) ?? [];
  if (shortScheme !== undefined && shortPath !== undefined) {
    const scheme = shortScheme.toLowerCase();
    return { kind: 'unix', text: `${scheme}:${shortPath}`, secure: scheme === 'unixs', path: shortPath };
  }
  const scheme = SCHEME.exec(url)?.[1]?.toLowerCase();
  const rest = url.replace(SCHEME, '');
  switch (scheme) {
    case 'http':
    case 'https':
      return parseTcp(scheme, rest);
    case 'unix':
    case 'unixs':
      if (rest === '') throw new UrlProblem('the path of the socket is missing');
      return { kind: 'unix', text: `${scheme}://${rest}`, secure: scheme === 'unixs', path: rest };
    default:
      throw new UrlProblem('it must start with http://, https://, unix:// or unixs://');
  }
}

function parseTcp(scheme: string, rest: string): TcpAddress {
  const [, authority = '', path = ''] = /^([^/?#]*)(.*)$/s.exec(rest) ?? [];
  if (path !== '') throw new UrlProblem('nothing may follow the port, not even a slash');
  const match = HOST_PORT.exec(authority);
  if (match === null || /[\s@]/.test(authority) || match[2]?.includes('%') === true) {
    throw new UrlProblem('it must have the form scheme://host:port');
  }
  const port = Number(match[3] === '' ? NaN : match[3]);
  if (!(port <= PORT_MAX)) throw new UrlProblem(`the port must be a number from 0 to ${PORT_MAX}`);
  return {
    kind: 'tcp',
    text: `${scheme}://${authority}`,
    secure: scheme === 'https',
    host: match[1] === undefined ? (match[2] ?? '') : decodeZone(match[1]),
    port,
  };
}

/** A URL writes the % before a zone as %25. Node finds the interface by its name only, not by its index. */
function decodeZone(address: string): string {
  if (!address.includes('%')) return address;
  const host = address.replace('%25', '%');
  if (host === address || isIP(host) !== 6 || /%\d+$/.test(host)) {
    throw new UrlProblem(
      'a zone must be %25 and an interface name of letters, digits, dots and hyphens, as in http://[fe80::1%25eth0]:2380',
    );
  }
  return host;
}

/** Comma-separated URLs, sorted, each once; none for an empty text. Throws UrlProblem. */
export function parseUrlList(text: string): UrlAddress[] {
  if (text === '') return [];
  const items = text.split(',');
  const parse = items.length === 1 ? parseUrlAddress : parseItem;
  const byText = new Map(items.map(parse).map((address) => [address.text, address]));
  return [...byText.values()].sort((a, b) => (a.text < b.text ? -1 : 1));
}

/** Drops from comma-separated listen URLs what etcd ignores: user info, a query and a fragment. An empty port is 0. */
export function listenAddresses(text: string): string {
  const addressOf = (url: string): string => {
    const [, scheme, hostPort] = /^(\s*https?:\/\/)(?:[^/?#]*@)?([^/?#]*)(?:[?#].*)?$/is.exec(url) ?? [];
    return hostPort === undefined ? url : `${scheme}${hostPort.replace(/:\s*$/, ':0')}`;
  };
  return text.split(',').map(addressOf).join();
}

/** Parses one URL of a list, and names it in the error. */
function parseItem(item: string): UrlAddress {
  try {
    return parseUrlAddress(item);
  } catch (error) {
    if (error instanceof UrlProblem) throw new UrlProblem(`${JSON.stringify(item.trim())}: ${error.message}`);
    throw error;
  }
}

/** A key that is equal for URLs with the same listen address, whatever their scheme. */
export function placeOf(address: UrlAddress): string {
  return address.kind === 'unix' ? `unix ${address.path}` : `tcp ${address.host} ${address.port}`;
}

/** A text that is equal for all spellings of an IPv6 address and a port. */
export function canonicalUrl(url: UrlAddress): string {
  return url.kind === 'tcp' ? (URL.parse(url.text)?.origin ?? url.text) : url.text;
}

/** Whether the address can be bound without a DNS lookup. */
export function isBindable(address: UrlAddress): boolean {
  return address.kind === 'unix' || address.host === 'localhost' || isIP(address.host) !== 0;
}
