/** The cluster version, which follows the members' versions, and the rules that depend on it (etcd-behaviour §9.5). */

/** The cluster version until all members have reported theirs. */
export const INITIAL_CLUSTER_VERSION = '3.0.0';
/** The first version that records its storage version in the database. */
const SCHEMA_WITH_VERSION = '3.6.0';
/** The lowest downgrade target. etcd 3.5 members would exit at a lower cluster version. */
const LOWEST_TARGET = '3.5.0';

/** The oldest release of quorate that may share a cluster with this one, or follow it in a rollback. */
export const OLDEST_PEER_RELEASE = '0.7.0';

/** A requested downgrade to an earlier minor version. */
export interface Downgrade {
  readonly isEnabled: boolean;
  /** `X.Y.0`; empty unless enabled. */
  readonly targetVersion: string;
}

export const NO_DOWNGRADE: Downgrade = { isEnabled: false, targetVersion: '' };

/** The major and minor version as one comparable number; 0 for an invalid version, which enables no feature. */
export function minorOf(version: string): number {
  const [, major, minor] = /^(\d{1,4})\.(\d{1,4})\./.exec(version) ?? [];
  return Number(major ?? 0) * 10_000 + Number(minor ?? 0);
}

/** `X.Y.0` of a release or pre-release (`3.7.0-rc.1`); undefined for an invalid version. */
export function minorRelease(version: string): string | undefined {
  const minor = minorOf(version);
  return minor === 0 ? undefined : `${Math.floor(minor / 10_000)}.${minor % 10_000}.0`;
}

/** `X.Y.0` of `X.Y` or `X.Y.Z`; undefined for an invalid version. */
export function parseTarget(text: string): string | undefined {
  const [, major, minor] = /^(\d{1,4})\.(\d{1,4})(?:\.\d{1,9})?$/.exec(text) ?? [];
  return major === undefined ? undefined : `${Number(major)}.${Number(minor)}.0`;
}

/** Formats a version as `X.Y`, as etcd does when it omits the patch version. */
export function shortVersion(version: string): string {
  return version.split('.').slice(0, 2).join('.');
}

/** Whether `target` is exactly one minor version below `version`, the only downgrade allowed. */
export function isDowngradeFrom(version: string, target: string): boolean {
  return minorOf(target) > 0 && minorOf(version) === minorOf(target) + 1;
}

export function isSupportedTarget(target: string): boolean {
  return minorOf(target) >= minorOf(LOWEST_TARGET);
}

/**
 * The version that this member advertises. etcd is downgraded by replacing its binary, but quorate can serve any
 * supported cluster version. During a downgrade it therefore advertises the cluster version. etcd members then see that
 * all members have reached the target, and end the downgrade. It also advertises a cluster version that is newer than
 * its own, because a leader starts a downgrade only if all members report the version that the cluster leaves.
 */
export function standsFor(serverVersion: string, clusterVersion: string | undefined, { isEnabled }: Downgrade): string {
  if (clusterVersion === undefined) return serverVersion;
  const ahead = minorOf(clusterVersion) - minorOf(serverVersion);
  return ahead > 0 || (isEnabled && ahead < 0) ? clusterVersion : serverVersion;
}

/** The version that a member reports. */
export interface MemberVersion {
  readonly server: string;
  /** The version to which the member lets the cluster rise; undefined if that is `server`. */
  readonly newest?: string | undefined;
}

/** Whether all members report the downgrade's target version. False if any member did not respond. */
export function isReached(target: string, members: readonly (MemberVersion | undefined)[]): boolean {
  return members.every((member) => member !== undefined && minorRelease(member.server) === target);
}

/** Whether the cluster version would rise above `target` again as soon as the downgrade ended. */
export function wouldRise(target: string, members: readonly (MemberVersion | undefined)[]): boolean {
  return members.every((member) => minorOf(member?.newest ?? member?.server ?? '') > minorOf(target));
}

/**
 * The cluster version that the leader should propose; undefined for no change. `lowest` is the lowest member version,
 * or undefined unless all are known. The version rises with the members. It drops as soon as a downgrade is enabled, so
 * that members of the target version can join.
 */
export function nextClusterVersion(
  current: string | undefined,
  lowest: string | undefined,
  downgrade: Downgrade,
): string | undefined {
  const members = lowest === undefined ? undefined : minorRelease(lowest);
  if (current === undefined) return members ?? INITIAL_CLUSTER_VERSION;
  if (members === undefined) return undefined;
  if (downgrade.isEnabled) {
    const { targetVersion } = downgrade;
    const isPossible = isDowngradeFrom(current, targetVersion) && isDowngradeFrom(members, targetVersion);
    return isPossible ? targetVersion : undefined;
  }
  return minorOf(members) > minorOf(current) ? members : undefined;
}

/** Whether lease checkpoints are persisted by default. Up to 3.5, a restart resets a lease's remaining TTL. */
export function persistsCheckpoints(clusterVersion: string | undefined): boolean {
  return clusterVersion !== undefined && minorOf(clusterVersion) >= minorOf(SCHEMA_WITH_VERSION);
}

/** The error message if this server is older than the cluster version; otherwise undefined. */
export function tooOldFor(clusterVersion: string | undefined, serverVersion: string): string | undefined {
  if (clusterVersion === undefined || minorOf(serverVersion) >= minorOf(clusterVersion)) return undefined;
  const versions = `${serverVersion} < ${shortVersion(clusterVersion)}`;
  return `invalid downgrade; server version is lower than determined cluster version: ${versions}`;
}

/**
 * Whether this member may join: at least one peer reports a cluster version, and this server supports every reported
 * one. Peers that reported none are undefined. Unlike etcd, quorate ignores a downgrade in progress, because it adapts
 * to the cluster version.
 */
export function canJoin(clusterVersions: readonly (string | undefined)[], serverVersion: string): boolean {
  const lowest = minorOf(INITIAL_CLUSTER_VERSION);
  const highest = minorOf(serverVersion);
  const known = clusterVersions.flatMap((version) => (version === undefined ? [] : [minorOf(version)]));
  return known.length > 0 && known.every((version) => version >= lowest && version <= highest);
}

/** The storage version, which follows the cluster version; undefined until that is decided. */
export function storageVersionOf(clusterVersion: string | undefined): string | undefined {
  return clusterVersion === INITIAL_CLUSTER_VERSION ? undefined : clusterVersion;
}

/** The storage version to record in the database; undefined up to 3.5, which records none. */
export function storedStorageVersion(clusterVersion: string | undefined): string | undefined {
  const version = storageVersionOf(clusterVersion);
  return version === undefined || minorOf(version) < minorOf(SCHEMA_WITH_VERSION) ? undefined : version;
}
