/** GET /ui/…: the dashboard's page, static files and API (docs/ui.md). All routes are read-only. */
import { createHash } from 'node:crypto';
import { EtcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { ClusterFailure, ClusterView, ObjectView } from '../../../ui/cluster-view.ts';
import { usageQueryOf, type UsageReport } from '#core/ports/usage-report.ts';
import { goJson, methodNotAllowed, movedTo, notFound, type HttpRequest, type HttpResponse } from '../http-message.ts';
import { loadAssets, type UiAsset } from './assets.ts';
import { ClusterCollector, lostQuorum } from './cluster-collector.ts';
import type { ClusterSource } from './cluster-source.ts';
import { readObjects } from './objects.ts';
import { readableViews } from './readable.ts';

const PAGE = 'index.html';
const JSON_TYPE = 'application/json';

export interface DashboardOptions {
  readonly source: ClusterSource;
  readonly clock: Clock;
  /** Files by name. Default: the dashboard's built-in files. */
  readonly assets?: Readonly<Record<string, UiAsset>>;
}

export class Dashboard {
  readonly #source: ClusterSource;
  readonly #collector: ClusterCollector;
  readonly #files: ReadonlyMap<string, UiAsset & { readonly etag: string }>;

  static async load(options: DashboardOptions): Promise<Dashboard> {
    return new Dashboard(options, options.assets ?? (await loadAssets()));
  }

  private constructor({ source, clock }: DashboardOptions, assets: Readonly<Record<string, UiAsset>>) {
    this.#source = source;
    this.#collector = new ClusterCollector(source, clock);
    this.#files = new Map(
      Object.entries(assets).map(([name, asset]) => [name, { ...asset, etag: etagOf(asset.body) }]),
    );
  }

  /** `gateway`: whether the JSON gateway is at the same address. */
  async handle(request: HttpRequest, gateway: boolean): Promise<HttpResponse> {
    if (request.method !== 'GET') return methodNotAllowed('GET');
    const { path } = request;
    // Relative, so that it keeps the path prefix of a reverse proxy.
    if (path === '/ui') return movedTo('ui/', request);
    const name = path === '/ui/' ? PAGE : path.slice('/ui/'.length);
    if (name === 'api/cluster') return this.#cluster(request, gateway);
    // Expose object metadata and key names only at addresses where the gateway already makes keys readable.
    if (name === 'api/objects' && gateway) return this.#objects(request);
    if (name === 'api/usage' && gateway) return this.#usage(request);
    return this.#file(request, name);
  }

  #file(request: HttpRequest, name: string): HttpResponse {
    const file = this.#files.get(name);
    if (file === undefined) return notFound();
    const headers = {
      ...securityHeaders(request.header('host'), request.header('x-forwarded-prefix')),
      'Content-Type': file.type,
      'Cache-Control': 'no-cache',
      ETag: file.etag,
    };
    if (request.header('if-none-match') === file.etag) return { status: 304, headers, body: '' };
    return { status: 200, headers, body: file.body };
  }

  #cluster(request: HttpRequest, gateway: boolean): Promise<HttpResponse> {
    const view = async (token: string | undefined): Promise<ClusterView> => {
      const collected = await this.#collector.view(token);
      const parts = gateway ? await this.#source.readable(token) : undefined;
      return { ...collected, gateway, lostQuorum: lostQuorum(collected), readable: parts && readableViews(parts) };
    };
    // A user who is not logged in learns only counts that /metrics shows too.
    return apiResponse(request, view, () => ({ gateway, lostQuorum: lostQuorum(this.#source.own()) }));
  }

  #objects(request: HttpRequest): Promise<HttpResponse> {
    return apiResponse<ObjectView[]>(request, (token) => readObjects(this.#source, token, request.query));
  }

  #usage(request: HttpRequest): Promise<HttpResponse> {
    const fields = [...request.query].map(([name, text]) => [
      name,
      name === 'prefix' || name === 'sort' ? text : Number(text),
    ]);
    return apiResponse<UsageReport>(request, (token) =>
      this.#source.usage(token, usageQueryOf(Object.fromEntries(fields))),
    );
  }
}

async function apiResponse<View extends object>(
  request: HttpRequest,
  view: (token: string | undefined) => Promise<View>,
  context = (): Omit<ClusterFailure, 'error'> => ({ gateway: true }),
): Promise<HttpResponse> {
  try {
    return json(request, 200, await view(request.header('authorization')));
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    const failure: ClusterFailure = { error: error.message, ...context() };
    return json(request, error.reason === undefined ? 400 : 401, failure);
  }
}

function json(request: HttpRequest, status: number, value: object): HttpResponse {
  const headers = {
    ...securityHeaders(request.header('host'), request.header('x-forwarded-prefix')),
    'Content-Type': JSON_TYPE,
    'Cache-Control': 'no-store',
  };
  return { status, headers, body: goJson(value) };
}

/** Paths that the page may request besides its own files. None of them writes. A trailing slash matches a subtree. */
const READ_ONLY_PATHS = [
  '/metrics',
  '/ui/api/',
  '/v3/kv/range',
  '/v3/watch',
  '/v3/lease/timetolive',
  '/v3/auth/authenticate',
];
/** Hosts that a Content Security Policy can name. IPv6 addresses, for example, cannot be named. */
const NAMEABLE_HOST = /^[a-z0-9.-]+(:\d+)?$/i;
const NAMEABLE_PREFIX = /^(\/[\w.~%:@+-]+)*\/?$/;

/**
 * The Content Security Policy limits the page to its own files and READ_ONLY_PATHS. Even an injected script could not
 * load from or send to another origin, or write to this server. If the host cannot be named in a policy, the page is
 * limited only to its own origin. `prefix` is the path under which a reverse proxy serves the member.
 */
export function securityHeaders(host: string | undefined, prefix = ''): Record<string, string> {
  const isNameable = host !== undefined && NAMEABLE_HOST.test(host);
  const base = NAMEABLE_PREFIX.test(prefix) ? prefix.replace(/\/$/, '') : '';
  const connect = isNameable ? READ_ONLY_PATHS.map((path) => `${host}${base}${path}`).join(' ') : "'self'";
  const policy = {
    'default-src': "'none'",
    'script-src': "'self'",
    'style-src': "'self'",
    'img-src': "'self'",
    'connect-src': connect,
    'base-uri': "'none'",
    'form-action': "'none'",
    'frame-ancestors': "'none'",
    'require-trusted-types-for': "'script'",
    'trusted-types': "'none'",
  };
  return {
    'Content-Security-Policy': Object.entries(policy)
      .map(([name, value]) => `${name} ${value}`)
      .join('; '),
    'X-Content-Type-Options': 'nosniff',
    'X-Frame-Options': 'DENY',
    'Referrer-Policy': 'no-referrer',
    'Cross-Origin-Opener-Policy': 'same-origin',
    'Cross-Origin-Resource-Policy': 'same-origin',
  };
}

function etagOf(body: string): string {
  return `"${createHash('sha256').update(body).digest('base64url').slice(0, 22)}"`;
}
