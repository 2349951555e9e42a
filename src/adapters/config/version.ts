/** The release of etcd whose API and behaviour clients may count on; what /version and Status report. */
export const ETCD_COMPAT_VERSION = '3.7.4';

/**
 * The highest cluster version that quorate serves. It never raises a cluster above ETCD_COMPAT_VERSION, because that
 * would lock out etcd members of that release. Only a cluster that comes from a newer etcd has this version.
 */
export const CLUSTER_VERSION_MAX = '3.8.0';

/** quorate's version. scripts/gen-version.ts copies it from package.json. */
export const QUORATE_VERSION = '0.8.0';

export function versionText(): string {
  return [
    `etcd Version: ${ETCD_COMPAT_VERSION}`,
    `quorate Version: ${QUORATE_VERSION}`,
    `Node Version: ${process.version}`,
    `Node OS/Arch: ${process.platform}/${process.arch}`,
  ].join('\n');
}
