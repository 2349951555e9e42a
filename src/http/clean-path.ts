/** Normalizes paths with doubled slashes or dot segments, which careless base URLs produce. */

/** Removes empty and dot segments as Go's net/http does. A trailing slash is kept. */
export function cleanPath(path: string): string {
  if (path.startsWith('/') && !/\/(?:\/|\.{1,2}(?:\/|$))/.test(path)) return path;
  const kept: string[] = [];
  const segments = path.split('/');
  for (const segment of segments) {
    if (segment === '..') kept.pop();
    else if (segment !== '' && segment !== '.') kept.push(segment);
  }
  const isOpen = segments.at(-1) === '' && kept.length > 0;
  return `/${kept.join('/')}${isOpen ? '/' : ''}`;
}
