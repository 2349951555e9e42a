/** The HTTP endpoints of the client port and of the metrics listeners (etcd-behaviour §5.2). */

import { constants, gzipSync } from 'node:zlib';
import { SELF_CHECK_PARAMETER } from '#core/base/self-check.ts';
import { withAccessControl, type AccessOptions } from './access.ts';
import { addHealthChecks } from './health-checks.ts';
import { healthHandler, type HealthOptions } from './health.ts';
import { type HttpHandler, goJson, methodNotAllowed } from './http-message.ts';
import { Routes } from './routes.ts';

export interface MetricsSource {
  readonly contentType: string;
  /** All metrics in the Prometheus text format. */
  expose(): string | Uint8Array | Promise<Uint8Array>;
  /** Starts the member's checks of itself, without waiting for them. */
  requestSelfChecks?(): void;
}

export interface EndpointOptions {
  readonly health: HealthOptions;
  readonly metrics: MetricsSource;
}

/** For --listen-metrics-urls: /metrics, /health, /livez, /readyz, and the routes that `more` adds. */
export function metricsEndpoints(options: EndpointOptions, more?: (routes: Routes) => void): HttpHandler {
  const routes = new Routes();
  addMonitoring(routes, options);
  more?.(routes);
  return (request) => routes.handle(request);
}

/** For the client port; `more` adds routes of other parts, such as the JSON gateway. */
export function clientEndpoints(
  options: EndpointOptions & { readonly version: VersionSource; readonly access?: AccessOptions },
  more?: (routes: Routes) => void,
): HttpHandler {
  const routes = new Routes();
  routes.exact('/version', versionHandler(options.version));
  addMonitoring(routes, options);
  more?.(routes);
  return withAccessControl(options.access ?? {}, (request) => routes.handle(request));
}

function addMonitoring(routes: Routes, { health, metrics }: EndpointOptions): void {
  routes.exact('/health', healthHandler(health));
  addHealthChecks(routes, health);
  routes.exact('/metrics', metricsHandler(metrics));
}

/** The coding gzip in Accept-Encoding, unless its weight is 0. */
const ACCEPTS_GZIP = /(?:^|,)\s*gzip\s*(?:$|,|;(?!\s*q=0(?:\.0*)?\s*(?:$|,)))/i;

function metricsHandler(metrics: MetricsSource): HttpHandler {
  /** Concurrent scrapes share one text, and so one compression. */
  let last: { readonly text: string | Uint8Array; readonly packed: Uint8Array } | undefined;
  return async (request) => {
    if (request.query.has(SELF_CHECK_PARAMETER)) metrics.requestSelfChecks?.();
    const [headers, text] = [{ 'Content-Type': metrics.contentType }, await metrics.expose()];
    if (!ACCEPTS_GZIP.test(request.header('accept-encoding') ?? '')) return { status: 200, headers, body: text };
    // Not on the thread pool, which the WAL's syncs need.
    if (last?.text !== text) last = { text, packed: gzipSync(text, { level: constants.Z_BEST_SPEED }) };
    return { status: 200, headers: { ...headers, 'Content-Encoding': 'gzip' }, body: last.packed };
  };
}

// GET /version (etcd-behaviour §5.2).

export interface VersionSource {
  /** The etcd version this server is compatible with, like `3.6.14`. */
  readonly serverVersion: string;
  /** Like `3.6.0`; undefined until the cluster has decided. */
  clusterVersion(): string | undefined;
  /** Like `3.6.0`; undefined when unknown. */
  storageVersion(): string | undefined;
}

function versionHandler(source: VersionSource): HttpHandler {
  return (request) => {
    if (request.method !== 'GET') return methodNotAllowed('GET');
    const body = goJson({
      etcdserver: source.serverVersion,
      etcdcluster: source.clusterVersion() ?? 'not_decided',
      storage: source.storageVersion() ?? 'unknown',
    });
    return { status: 200, headers: { 'Content-Type': 'application/json' }, body };
  };
}
