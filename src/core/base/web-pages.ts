/**
 * Recognizes requests that a web page has made its visitor's browser send.
 *
 * A browser names the page in Origin, except in a GET to the page's own host. With DNS rebinding, a site points its name
 * at this member, which thus becomes the page's own host. Only the Host header then shows the site's name.
 */

/** `name` in lower case. */
export type HeaderOf = (name: string) => string | undefined;

const IP_ADDRESS = /^[\d.]+$|:/;
/** Single labels, the domains that are reserved for private use, and Kubernetes' Services. */
const PRIVATE_NAME = /^[^.]*$|\.(?:localhost|local|internal|svc|home\.arpa)\.?$/;

/** A page can remove neither header. A few programs send them too. */
export function mayBeBrowser(header: HeaderOf): boolean {
  return header('origin') !== undefined || header('accept-language') !== undefined;
}

/** The host of the Host header, without port and brackets. */
export function hostOf(header: HeaderOf): string {
  const host = header('host') ?? '';
  return /^\[([^\]]*)\]/.exec(host)?.[1] ?? host.replace(/:\d*$/, '');
}

/** For a connection without TLS: whether the browser may have come here through a name that a stranger controls. */
export function mayBeRebound(header: HeaderOf): boolean {
  // These show that the browser has verified a proxy's certificate. It sends Sec-Fetch-Site only over TLS or to localhost.
  if (header('sec-fetch-site') !== undefined || header('origin')?.startsWith('https://') === true) return false;
  const host = hostOf(header).toLowerCase();
  return !IP_ADDRESS.test(host) && !PRIVATE_NAME.test(host);
}
