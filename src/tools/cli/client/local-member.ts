/** On a machine that the cluster commands set up, its member is the default target of the client commands. */
import { accessSync, constants } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { layoutOf, pairOf, SYSTEM_LAYOUT, type Layout } from '../../cluster/host.ts';
import type { Args } from '../data/command-parts.ts';
import { connectionSettings, isGiven } from './options.ts';

const DEFAULT_URL = 'https://127.0.0.1:2379';
const COVERS_DEFAULT_URL = /^https:\/\/(?:127\.0\.0\.1|localhost|0\.0\.0\.0|\[::\]):2379$/;
const TLS_FLAGS = ['cacert', 'cert', 'key', 'insecure-skip-tls-verify', 'insecure-transport'] as const;

/**
 * Adds the endpoints of the member's cluster, its own first, and its client certificate. Flags and variables take
 * precedence, and a call that could succeed at the default endpoint still goes there.
 */
export async function withLocalMember(
  args: Args,
  env: NodeJS.ProcessEnv = process.env,
  layouts: readonly Layout[] = defaultLayouts(),
): Promise<Args> {
  if (isGiven(args, env, 'endpoints') || isGiven(args, env, 'discovery-srv')) return args;
  const layout = layouts.find(isReadable);
  if (layout === undefined) return args;
  const { readInstalled } = await import('../../cluster/config-file.ts');
  const { memberEndpoints } = await import('../../cluster/identity.ts');
  const { acceptsConnections } = await import('../../cluster/preflight.ts');
  const { ClusterClient } = await import('../cluster/cluster-client.ts');
  const hasTlsFlag = TLS_FLAGS.some((name) => isGiven(args, env, name));
  const own = { cacert: layout.caCertificates, ...pairOf(layout, 'client') };
  const isDefaultOpen = await acceptsConnections(DEFAULT_URL);
  let installed: ReturnType<typeof readInstalled>;
  try {
    installed = readInstalled(layout);
  } catch (error) {
    if (!isDefaultOpen) throw error;
  }
  if (installed === undefined) return args;
  if (isDefaultOpen) {
    const isOwnPort = installed.config.listenClientUrls.some(({ text }) => COVERS_DEFAULT_URL.test(text));
    if (hasTlsFlag || !isOwnPort || !(await acceptsConnections(installed.peerUrl))) return args;
  }
  const api = new ClusterClient(connectionSettings({ ...own, 'command-timeout': '2s' }, {}));
  return { ...(!hasTlsFlag && own), ...args, endpoints: await memberEndpoints(api, installed) };
}

/** undefined unless this user can read a valid configuration. */
export async function localConfig(layouts: readonly Layout[] = defaultLayouts()): Promise<ServerConfig | undefined> {
  const layout = layouts.find(isReadable);
  if (layout === undefined) return undefined;
  return import('../../cluster/config-file.ts')
    .then(({ readInstalled }) => readInstalled(layout)?.config)
    .catch(() => undefined);
}

function defaultLayouts(): Layout[] {
  try {
    return [SYSTEM_LAYOUT, layoutOf(join(homedir(), '.quorate'), '')];
  } catch {
    // A container's user may have no home.
    return [SYSTEM_LAYOUT];
  }
}

function isReadable(layout: Layout): boolean {
  try {
    for (const path of [layout.configFile, pairOf(layout, 'client').key]) accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}
