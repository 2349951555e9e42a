/**
 * Hides credentials in a URL before it is logged, printed or served.
 *
 * This works on text, not on a parsed URL: a secret key often contains `/`, which makes the URL invalid or moves the secret into its path.
 * Ambiguous text loses too much rather than too little.
 */

const HIDDEN = '***';
const SCHEME = /^[^:?@]*:\/+/;
/** A password may contain any character, so it extends to the last `@`. */
const USER_INFO = /^[^/?#:]*(?::.*)?@/s;
/** The values of all other query parameters are treated as secrets. */
const PUBLIC_PARAMETERS: ReadonlySet<string> = new Set(['region', 'addressing']);
const HOST_AND_PATH = /^(?:\w+:\/\/)?(?:\*\*\*@)?(?:[\w.-]*|\[[\w:.%]*\])(?::\d+)?(?:\/[\w./-]*)?$/;

/** Replaces user info, the fragment and secret query values with `***`. Text without any of these is returned unchanged. */
export function redactUrl(text: string): string {
  const scheme = SCHEME.exec(text)?.[0] ?? '';
  const userInfo = USER_INFO.exec(text.slice(scheme.length))?.[0] ?? '';
  // The last `@` may be inside a query value, whose remainder would then pass for the host.
  if (userInfo.includes('?')) return `${scheme}${HIDDEN}`;
  const [address, fragment] = splitAt(text.slice(scheme.length + userInfo.length), '#');
  const [location, query] = splitAt(address, '?');
  return [
    scheme,
    userInfo === '' ? '' : `${HIDDEN}@`,
    location,
    query === undefined ? '' : `?${query.split('&').map(redactParameter).join('&')}`,
    fragment === undefined ? '' : `#${HIDDEN}`,
  ].join('');
}

/** Redacts each word of a message that contains a URL. */
export function redactUrlsIn(message: string): string {
  return message.replaceAll(/\S+/g, (word) => (word.includes(':/') ? redactUrl(word) : word));
}

function redactParameter(parameter: string): string {
  const [name, value] = splitAt(parameter, '=');
  if (value === undefined || !/^[\w.-]+$/.test(name)) return parameter === '' ? '' : HIDDEN;
  if (name === 'endpoint') return `${name}=${redactEndpoint(value)}`;
  return PUBLIC_PARAMETERS.has(name) && /^[\w-]*$/.test(value) ? parameter : `${name}=${HIDDEN}`;
}

/** The endpoint is a URL itself, and may be percent-encoded. */
function redactEndpoint(value: string): string {
  const redacted = redactUrl(value.replaceAll(/%(?:3a|2f|40)/gi, decodeURIComponent));
  return HOST_AND_PATH.test(redacted) ? redacted : HIDDEN;
}

function splitAt(text: string, separator: string): [string, string | undefined] {
  const at = text.indexOf(separator);
  return at === -1 ? [text, undefined] : [text.slice(0, at), text.slice(at + 1)];
}
