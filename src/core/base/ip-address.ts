/** Converts an IPv4-mapped IPv6 address, as a dual-stack socket reports it, to plain IPv4. */
export function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/i, '');
}

/** `host`: a name, or an address without brackets. */
export function isLoopback(host: string): boolean {
  return /^(?:localhost|127\.[\d.]+|::1)$/i.test(host);
}

/** The remote address in Go's format; `@` for a Unix socket or a socket that no longer has an address. */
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
