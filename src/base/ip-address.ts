/** IPv4 in IPv6's clothes, as a socket that listens on both reports it, is IPv4. */
export function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/i, '');
}

/** Who is at the other end, as Go writes it; @ where the socket does not know any more, or is one of a file. */
export function remoteOf({
  remoteAddress,
  remotePort,
}: {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}): string {
  if (remoteAddress === undefined) return '@';
  const plain = plainAddress(remoteAddress);
  return plain.includes(':') ? `[${plain}]:${remotePort}` : `${plain}:${remotePort}`;
}

/** `fe80::1%eth0` without `%eth0`. A zone names an interface of one machine, so certificates never contain it. */
export function withoutZone(host: string): string {
  return host.replace(/%.*$/s, '');
}

const URL_WITH_ZONE = /^([a-z]+:\/\/\[)([0-9a-f:.]+)%25([^\]]+)(\].*)$/is;

/**
 * `new URL` rejects an IPv6 zone (RFC 6874). Returns the URL without it, and in that case the host to connect to, with it.
 */
export function splitZone(url: string): { readonly url: string; readonly host?: string } {
  const [, before, address, zone, after] = URL_WITH_ZONE.exec(url) ?? [];
  return zone === undefined ? { url } : { url: `${before}${address}${after}`, host: `${address}%${zone}` };
}
