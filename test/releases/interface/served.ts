/** Reads a checkout's HTTP routes, RPCs and metrics from a running server. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as HttpPaths from '../../../scripts/compatibility/http-paths.ts';
import { Code } from '#core/base/etcd-error.ts';
import type * as Options from '#adapters/config/options.ts';
import type * as Services from '#core/gen/services.ts';
import type * as EtcdMetrics from '#adapters/observability/etcd-metrics.ts';
import type * as Registry from '#adapters/observability/metric-registry.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { scrape } from '../../support/metrics.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient, RpcError } from '../../support/raw-client.ts';
import type { Checkout } from './checkout.ts';

export interface Served {
  /** `<listener> <method> <path>`. */
  readonly routes: string[];
  readonly rpcs: string[];
  readonly metrics: string[];
}

/** Routes that etcd does not have, and that are therefore not in the compatibility table. */
const OWN_PATHS = ['/ui', '/ui/', '/ui/api/cluster', '/ui/api/objects', '/log/level'];
/** One for each handler that has a 404 of its own. */
const UNKNOWN_PATHS = ['/unknown', '/v3/unknown', '/ui/unknown'];
/** A call that waits for more than an empty request is served too. */
const RPC_TIMEOUT_MS = 1000;

/** `knownRoutes` are tried beside those that the checkout lists. */
export async function served(checkout: Checkout, knownRoutes: readonly string[]): Promise<Served> {
  const { findOption } = await checkout.module<typeof Options>('src/adapters/config/options.ts');
  const backup = mkdtempSync(join(tmpdir(), 'released-interface-'));
  const metricsPort = await freePort();
  const flags = [
    `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`,
    '--metrics=extensive',
    '--enable-pprof',
    '--enable-ui',
    ...(findOption('backup-to') === undefined ? [] : [`--backup-to=${pathToFileURL(backup).href}`]),
  ];
  const server = await startQuorate({ flags }, checkout.command);
  try {
    const ports = { client: server.clientPort, peer: server.peerPort, metrics: metricsPort };
    return {
      routes: await routes(checkout, ports, knownRoutes),
      rpcs: await rpcs(checkout, server.endpoint),
      metrics: await metrics(checkout, server.endpoint),
    };
  } finally {
    await server.stop();
    rmSync(backup, { recursive: true, force: true });
  }
}

async function routes(
  checkout: Checkout,
  ports: Readonly<Record<string, number>>,
  known: readonly string[],
): Promise<string[]> {
  const { HTTP_PATHS } = await checkout.module<typeof HttpPaths>('scripts/compatibility/http-paths.ts');
  const candidates = new Set([
    ...HTTP_PATHS.map(({ listener, method, path }) => `${listener} ${method} ${path.replace(/\?.*/, '')}`),
    ...OWN_PATHS.map((path) => `client GET ${path}`),
    ...known,
  ]);
  const found: string[] = [];
  for (const route of candidates) {
    const [listener = '', method = '', path = ''] = route.split(' ');
    // The query and the body are deliberately invalid, so the route responds without taking a profile or changing
    // anything.
    const ask = (at: string): ReturnType<typeof http> =>
      http(`http://127.0.0.1:${ports[listener]}${at}?seconds=0`, { method, ...(method === 'POST' && { body: '{' }) });
    const { status, body } = await ask(path);
    const isUnknown = status === 404 && (await Promise.all(UNKNOWN_PATHS.map(ask))).some((one) => one.body === body);
    if (!isUnknown && status !== 405) found.push(route);
  }
  return found;
}

async function rpcs(checkout: Checkout, endpoint: string): Promise<string[]> {
  const { ALL_SERVICES } = await checkout.module<typeof Services>('src/core/gen/services.ts');
  const paths = ALL_SERVICES.flatMap(({ methods }) => Object.values(methods).map(({ path }) => path));
  const client = new RawClient(endpoint);
  const ifServed = async (path: string): Promise<string[]> => {
    try {
      await client.unaryBytes(path, new Uint8Array(0), { timeoutMs: RPC_TIMEOUT_MS });
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (error.code === Code.Unimplemented) return [];
    }
    return [path];
  };
  try {
    return (await Promise.all(paths.map(ifServed))).flat();
  } finally {
    client.close();
  }
}

/** Each family with its type, and each of its labels. A scrape lacks the families that have no sample yet, such as those of peers. */
async function metrics(checkout: Checkout, endpoint: string): Promise<string[]> {
  const { MetricRegistry } = await checkout.module<typeof Registry>('src/adapters/observability/metric-registry.ts');
  const { createEtcdMetrics } = await checkout.module<typeof EtcdMetrics>('src/adapters/observability/etcd-metrics.ts');
  const registry = new MetricRegistry();
  createEtcdMetrics(registry);
  return [...registry.families(), ...(await scrape(endpoint)).values()].flatMap(({ name, type, labelNames }) => {
    const labels = [...labelNames].flatMap((names) => names.split(',')).filter((label) => label !== '');
    return [`${name} <${type}>`, ...labels.map((label) => `${name}{${label}}`)];
  });
}
