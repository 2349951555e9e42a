/**
 * Middleware for every path of the client port (etcd-behaviour §5.1): host whitelist, CORS and the /v3beta/ prefix.
 *
 * Unlike etcd, it refuses a foreign page's request. Without CORS headers the page could not read the response, but its
 * write would still be applied, and WebSockets ignore CORS altogether.
 */
import { isLoopback } from '#core/base/ip-address.ts';
import { hostOf, mayBeBrowser, mayBeRebound, type HeaderOf } from '#core/base/web-pages.ts';
import { plainStatus } from './http-message.ts';
import type { HttpHandler, HttpRequest, HttpResponse } from './http-message.ts';

export interface AccessOptions {
  /** --cors: origins, or `*`. Empty: pages on loopback. The member's own pages are always allowed. */
  readonly cors?: readonly string[];
  /** --host-whitelist: host names, or `*`; checked on plaintext connections only. Empty: only browsers are checked. */
  readonly hostWhitelist?: readonly string[];
  /** The hosts of the member's advertised client URLs, in lower case. */
  readonly ownHosts?: readonly string[];
  readonly isAuthEnabled?: () => boolean;
}

interface RequestHead {
  readonly header: HeaderOf;
  readonly isTls: boolean;
  readonly path: string;
}

const ANY = '*';
/** Where a GET, which has no Origin, can return keys. */
const READS_KEYS = /^\/(?:ui|debug\/pprof)\//;

export function withAccessControl(options: AccessOptions, next: HttpHandler): HttpHandler {
  return async (request) => {
    const head = { header: (name: string) => request.header(name), isTls: request.isTls, path: request.path };
    const refusal = refusalOf(options, head);
    if (refusal !== undefined) return refusal;
    const headers = corsHeaders(options, head.header);
    if (request.method === 'OPTIONS') return { status: 200, headers, body: '' };
    const response = await next(withCurrentPrefix(request));
    return withHeaders(response, headers);
  };
}

/** undefined if the request may be served, or may open a WebSocket. */
export function refusalOf(options: AccessOptions, request: RequestHead): HttpResponse | undefined {
  const { cors = [], hostWhitelist = [] } = options;
  const host = hostOf(request.header);
  if (!request.isTls && hostWhitelist.length > 0 && !hostWhitelist.includes(ANY) && !hostWhitelist.includes(host))
    return plainStatus(
      421,
      `the host ${JSON.stringify(host)} is not in --host-whitelist, and this connection has no TLS`,
    );
  const page = foreignPageOf(options, request);
  if (page === undefined || isTrusted(cors, page)) return undefined;
  const allow = `--cors=${corsEntryFor(page)}`;
  return plainStatus(403, `a page of ${JSON.stringify(page)} may not use this store: to allow it, set ${allow}`);
}

/** The origin of the page that sent the request. undefined for a program, and for one of the member's own pages. */
function foreignPageOf(options: AccessOptions, { header, isTls, path }: RequestHead): string | undefined {
  const { hostWhitelist = [], ownHosts = [], isAuthEnabled } = options;
  const origin = header('origin');
  if (origin === undefined && !(READS_KEYS.test(path) && mayBeBrowser(header))) return undefined;
  if (origin !== undefined && !isSameOrigin(origin, header)) return origin;
  const isKnownHost = isTls || hostWhitelist.length > 0 || ownHosts.includes(hostOf(header).toLowerCase());
  // A rebound name gives a page no login.
  if (isKnownHost || !mayBeRebound(header) || isAuthEnabled?.() === true) return undefined;
  return origin ?? `http://${header('host')}`;
}

function isSameOrigin(origin: string, header: HeaderOf): boolean {
  // Only the browser knows this behind a proxy that replaces Host.
  if (header('sec-fetch-site') === 'same-origin') return true;
  const page = URL.parse(origin);
  return (
    page !== null && page.host !== '' && page.host === URL.parse(`${page.protocol}//${header('host') ?? ''}`)?.host
  );
}

function isTrusted(cors: readonly string[], origin: string): boolean {
  if (cors.includes(ANY)) return true;
  const page = URL.parse(origin);
  if (page === null) return false;
  if (cors.length === 0) return isLoopback(page.hostname.replaceAll(/[[\]]/g, ''));
  // --cors requires a port, and a browser omits the default one.
  return cors.some((entry) => URL.parse(entry)?.href === page.href);
}

function corsEntryFor(origin: string): string {
  const page = URL.parse(origin);
  if (page?.protocol !== 'http:' && page?.protocol !== 'https:') return ANY;
  return `${page.protocol}//${page.hostname}:${page.port || (page.protocol === 'https:' ? 443 : 80)}`;
}

function withCurrentPrefix(request: HttpRequest): HttpRequest {
  if (!request.path.startsWith('/v3beta/')) return request;
  const path = `/v3/${request.path.slice('/v3beta/'.length)}`;
  return {
    path,
    method: request.method,
    query: request.query,
    search: request.search,
    isTls: request.isTls,
    connectionId: request.connectionId,
    remote: request.remote,
    expectBody: (bytes) => request.expectBody?.(bytes),
    signal: request.signal,
    header: (name) => request.header(name),
    abort: () => request.abort(),
    get body() {
      return request.body;
    },
  };
}

/** For a request that is allowed. */
function corsHeaders({ cors = [] }: AccessOptions, header: HeaderOf): Record<string, string> {
  // A program gets etcd's headers. A browser could serve a response with them to another page, from its cache.
  const isForAll = cors.includes(ANY) || (cors.length === 0 && !mayBeBrowser(header));
  const allowed = isForAll ? ANY : header('origin');
  if (allowed === undefined) return {};
  return {
    'Access-Control-Allow-Headers': 'accept, content-type, authorization',
    'Access-Control-Allow-Methods': 'POST, GET, OPTIONS, PUT, DELETE',
    'Access-Control-Allow-Origin': allowed,
  };
}

function withHeaders(response: HttpResponse, headers: Record<string, string>): HttpResponse {
  return { ...response, headers: { ...headers, ...response.headers } };
}
