/** Decides by etcdctl's rules how each endpoint is reached: its address, TLS, and the proxy. */
import { isLoopback } from '#core/base/ip-address.ts';
import { basename } from 'node:path';
import { proxyFor, type Destination } from '#adapters/backup/s3/proxy-rules.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { NameService } from '#adapters/discovery/name-service.ts';
import { BadArguments } from '../data/command-parts.ts';
import type { ConnectionSettings } from './options.ts';

const SOCKET = /^unixs?:(?:\/\/)?(.+)$/;
const TCP = /^(?:https?:\/\/(?:[^/]*@)?|dns:\/*)?(?:\[([^\]]+)\]|([^:/@\s]*))(?::(\d+))?(?:\/.*)?$/i;
const GRPC_DEFAULT_PORT = '443';

export interface Route {
  /** As given, without credentials. */
  readonly endpoint: string;
  /** In gRPC's syntax. */
  readonly target: string;
  readonly isTls: boolean;
  /** The name that the server's certificate must have, if it is not the target's host. */
  readonly serverName?: string;
  readonly proxy?: URL | undefined;
  /** Tried once all routes have failed. */
  readonly fallbackProxy?: URL | undefined;
}

/** The routes in the order in which to try them. Invalid endpoints are an error only if there is no other. */
export async function routesOf(
  settings: ConnectionSettings,
  env: NodeJS.ProcessEnv,
  names: NameService,
  warn: (text: string) => void,
): Promise<Route[]> {
  const { srv, cacert, cert, key, requiresTls, skipVerify } = settings;
  const endpoints = srv.domain === '' ? settings.endpoints : await discover(srv, names);
  const hasTlsOptions = requiresTls || [cacert, cert, key].some((path) => path !== '');
  const routes: Route[] = [];
  const problems: string[] = [];
  for (const endpoint of endpoints) {
    const address = addressOf(endpoint, env);
    if (address === undefined) {
      problems.push(
        `invalid endpoint ${JSON.stringify(redactUrl(endpoint))}: use host:port, or an http, https, unix or unixs URL`,
      );
      continue;
    }
    routes.push({
      ...address,
      ...(srv.domain !== '' && srv.isTlsOnly && { serverName: srv.domain }),
      endpoint: redactUrl(endpoint),
      isTls: isTlsScheme(endpoint) ?? isTlsScheme(endpoints[0] ?? '') ?? hasTlsOptions,
    });
  }
  if (routes.length === 0) throw new BadArguments(problems.join('; '));
  for (const problem of problems) warn(problem);
  // Where etcdctl 3.5 ignores the TLS options, earlier releases of quorate used them. Both keep working.
  const ambiguous = hasTlsOptions || skipVerify ? routes.filter(({ isTls }) => !isTls) : [];
  return [...routes, ...ambiguous.map((route) => ({ ...route, isTls: true }))];
}

/** Undefined if the scheme leaves it open. */
function isTlsScheme(endpoint: string): boolean | undefined {
  if (/^(?:https:\/\/|unixs:)/i.test(endpoint)) return true;
  return /^http:\/\//i.test(endpoint) ? false : undefined;
}

function addressOf(endpoint: string, env: NodeJS.ProcessEnv): Omit<Route, 'endpoint' | 'isTls'> | undefined {
  const [, path] = SOCKET.exec(endpoint) ?? [];
  if (path !== undefined) return { target: `unix:${path}`, serverName: basename(path).replace(/:\d+$/, '') };
  const [matched, ipv6, name, port = GRPC_DEFAULT_PORT] = TCP.exec(endpoint) ?? [];
  if (matched === undefined || endpoint.startsWith('/') || Number(port) > 0xffff) return undefined;
  const host = ipv6?.replace('%25', '%') ?? (name || 'localhost');
  return {
    target: `dns:${ipv6 === undefined ? host : `[${host}]`}:${port}`,
    ...proxiesOf({ host, port: Number(port) }, env),
  };
}

/**
 * Go's gRPC reads HTTPS_PROXY for every scheme, prefers the upper-case names, and never proxies loopback. It ignores
 * grpc_proxy, no_grpc_proxy and http_proxy, which earlier releases of quorate used.
 */
function proxiesOf(destination: Destination, env: NodeJS.ProcessEnv): Pick<Route, 'proxy' | 'fallbackProxy'> {
  const NO_PROXY = env['no_grpc_proxy'] || env['NO_PROXY'] || env['no_proxy'];
  const through = (url: string | undefined): URL | undefined =>
    proxyFor('https', destination, { HTTPS_PROXY: url, NO_PROXY });
  const ifValid = (url: string | undefined): URL | undefined => {
    try {
      return through(url);
    } catch {
      // Neither etcdctl nor those releases fail on a value such as socks5://host.
      return undefined;
    }
  };
  const grpcProxy = ifValid(env['grpc_proxy']);
  if (grpcProxy !== undefined) return { proxy: grpcProxy };
  const proxy = isLoopback(destination.host) ? undefined : through(env['HTTPS_PROXY'] || env['https_proxy']);
  const fallbackProxy = ifValid(env['http_proxy']);
  return fallbackProxy?.href === proxy?.href ? { proxy } : { proxy, fallbackProxy };
}

async function discover({ domain, name, isTlsOnly }: ConnectionSettings['srv'], names: NameService): Promise<string[]> {
  const lookUp = async (scheme: string, service: string): Promise<string[]> => {
    const records = await names.srv(name === '' ? service : `${service}-${name}`, domain);
    return records.map(({ target, port }) => `${scheme}://${target.replace(/\.$/, '')}:${port}`);
  };
  const results = await Promise.allSettled([
    lookUp('https', 'etcd-client-ssl'),
    ...(isTlsOnly ? [] : [lookUp('http', 'etcd-client')]),
  ]);
  const endpoints = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  if (endpoints.length > 0) return endpoints;
  const reasons = results.map((result) => (result.status === 'rejected' ? messageOf(result.reason) : 'no records'));
  throw new Error(`--discovery-srv found no endpoint: ${reasons.join('; ')}`);
}
