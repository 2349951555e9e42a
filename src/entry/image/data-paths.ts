/** Where etcd's, Bitnami's and quorate's images keep their data when no setting names a directory. */
import { resolve } from 'node:path';
import type { ConfigWarning } from '#adapters/config/config-warning.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { Container } from './container.ts';

export const BITNAMI_DATA_DIR = '/bitnami/etcd/data';
/** Those of etcd's image, of its older releases, and of quorate's default image. */
const WORKING_DIRS = ['/var/lib/etcd', '/', '/var/lib/quorate'];

function defaultPaths(name: string, { workingDir }: Container): string[] {
  return [BITNAMI_DATA_DIR, ...new Set([workingDir, ...WORKING_DIRS].map((dir) => resolve(dir, `${name}.etcd`)))];
}

/** The default path that has data, or else one on a volume. Throws if several have data. */
export function findDataDir(name: string, container: Container): string | undefined {
  const paths = defaultPaths(name, container);
  const used = paths.filter((path) => container.hasData(path));
  if (used.length > 1)
    throw new Error(`there is data in ${used.join(' and in ')}: set ETCD_DATA_DIR to the one to serve`);
  return used[0] ?? paths.find((path) => isOnVolume(path, container));
}

export function isOnVolume(path: string, container: Container): boolean {
  return container.mountPoints().some((volume) => `${path}/`.startsWith(`${volume}/`));
}

/** The default paths with data, if the member's own directory has none. */
export function overlookedData({ name, dataDir }: ServerConfig, container: Container): string[] {
  if (container.hasData(resolve(container.workingDir, dataDir))) return [];
  return defaultPaths(name, container).filter((path) => container.hasData(path));
}

export function hasUnnamedDataDir({ name, dataDir }: ServerConfig): boolean {
  return dataDir === `${name}.etcd`;
}

/** Throws if a new store would hide another image's data. A directory that the operator has named only causes warnings. */
export function checkOverlookedData(config: ServerConfig, container: Container): ConfigWarning[] {
  const paths = overlookedData(config, container);
  if (paths.length > 0 && hasUnnamedDataDir(config)) {
    const own = resolve(container.workingDir, config.dataDir);
    throw new Error(
      `the data directory ${own} is empty, but ${paths.join(' and ')} has data: set ETCD_DATA_DIR (data-dir in a ` +
        `configuration file) to ${paths.join(' or ')} to serve that data, or to ${own} for a new store`,
    );
  }
  return paths.map((path) => ({
    message: 'creating a new store, although another directory has data',
    fields: { 'data-dir': config.dataDir, other: path, hint: `to serve that data, set ETCD_DATA_DIR=${path}` },
  }));
}
