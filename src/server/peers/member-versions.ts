/** Collects the versions that the members advertise, for deciding the cluster version and validating a downgrade. */
import { type MemberVersion, standsFor } from '#core/membership/versions.ts';
import type { Server } from '../core.ts';

export type MemberVersionsDeps = Pick<Server, 'calls' | 'cluster' | 'memberId' | 'serverVersion'>;

/** The version that this member advertises. */
export function ownVersion({ serverVersion, cluster }: Pick<Server, 'cluster' | 'serverVersion'>): MemberVersion {
  return { server: standsFor(serverVersion, cluster.version, cluster.downgrade), newest: serverVersion };
}

/** Every member's version, this member's first; undefined for a member that does not respond. */
export async function memberVersions(deps: MemberVersionsDeps): Promise<(MemberVersion | undefined)[]> {
  const { cluster, memberId, calls } = deps;
  const others = cluster.members().filter(({ id }) => id !== memberId);
  const responses = others.map(({ peerURLs }) => calls.versions(peerURLs).catch(() => undefined));
  return [ownVersion(deps), ...(await Promise.all(responses))];
}
