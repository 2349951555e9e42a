/** Middleware for every path of the client port (etcd-behaviour §5.1): host whitelist, CORS and the /v3beta/ prefix. */

import { plainStatus } from './http-message.ts';
import type { HttpHandler, HttpRequest, HttpResponse } from './http-message.ts';

export interface AccessOptions {
  /** --cors: origins, or `*`. */
  readonly cors?: readonly string[];
  /** --host-whitelist: host names, or `*`; checked on plaintext connections only. */
  readonly hostWhitelist?: readonly string[];
}

const ANY = '*';

export function withAccessControl(options: AccessOptions, next: HttpHandler): HttpHandler {
  const origins = new Set(options.cors ?? [ANY]);
  const hosts = new Set(options.hostWhitelist ?? [ANY]);

  return async (request) => {
    if (!isHostAllowed(hosts, request)) {
      const host = JSON.stringify(hostOf(request));
      return plainStatus(421, `the host ${host} is not in --host-whitelist, and this connection has no TLS`);
    }
    const headers = corsHeaders(origins, request.header('origin'));
    if (request.method === 'OPTIONS') return { status: 200, headers, body: '' };
    const response = await next(withCurrentPrefix(request));
    return withHeaders(response, headers);
  };
}

/**
 * Whether the client may open a WebSocket. Browsers do not apply CORS to WebSockets, so the server checks the origin.
 */
export function mayConnect({ cors = [ANY], hostWhitelist = [ANY] }: AccessOptions, request: RequestHead): boolean {
  const origin = request.header('origin');
  const isOriginAllowed = origin === undefined || cors.includes(ANY) || cors.includes(origin);
  return isOriginAllowed && isHostAllowed(new Set(hostWhitelist), request);
}

type RequestHead = Pick<HttpRequest, 'header' | 'isTls'>;

function isHostAllowed(hosts: ReadonlySet<string>, request: RequestHead): boolean {
  return request.isTls || hosts.size === 0 || hosts.has(ANY) || hosts.has(hostOf(request));
}

function hostOf(request: RequestHead): string {
  return hostnameOf(request.header('host') ?? '');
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

function corsHeaders(origins: ReadonlySet<string>, origin: string | undefined): Record<string, string> {
  let allowed: string | undefined;
  if (origins.has(ANY)) allowed = ANY;
  else if (origin !== undefined && origins.has(origin)) allowed = origin;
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

/** The host of a Host header, without port and brackets. */
function hostnameOf(host: string): string {
  const bracketed = /^\[([^\]]*)\]/.exec(host);
  return bracketed?.[1] ?? host.replace(/:\d*$/, '');
}
