/** Maps paths to HTTP handlers. */

import { movedTo, notFound, type HttpHandler, type HttpRequest, type HttpResponse } from './http-message.ts';

export class Routes {
  readonly #exact = new Map<string, HttpHandler>();
  readonly #prefixes: [string, HttpHandler][] = [];

  exact(path: string, handler: HttpHandler): this {
    this.#exact.set(path, handler);
    return this;
  }

  /** Serves every path that starts with `prefix` and has no exact route; the first prefix added wins. */
  prefix(prefix: string, handler: HttpHandler): this {
    this.#prefixes.push([prefix, handler]);
    return this;
  }

  handle(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const path = cleanPath(request.path);
    if (path !== request.path) return movedTo(path, request);
    const handler = this.#exact.get(request.path) ?? this.#prefixes.find(([p]) => request.path.startsWith(p))?.[1];
    return handler === undefined ? notFound() : handler(request);
  }
}

// Normalizes paths with doubled slashes or dot segments, which careless base URLs produce.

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
