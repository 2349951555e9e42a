/** Parses the request target, `path?query`. */
export interface HttpTarget {
  /** Percent-decoded. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** The raw query string including its question mark, or empty if there is none. */
  readonly search: string;
}

export function parseTarget(target: string): HttpTarget {
  const at = target.indexOf('?');
  const search = at < 0 ? '' : target.slice(at);
  return { path: decode(at < 0 ? target : target.slice(0, at)), query: new URLSearchParams(search), search };
}

/** Returns a path with invalid percent-encoding unchanged. It then matches no exact route. */
function decode(path: string): string {
  if (!path.includes('%')) return path;
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}
