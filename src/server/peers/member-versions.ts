/** The versions that the members stand for, as the leader and who wants a downgrade need them. */
import { type MemberVersion, standsFor } from '../../membership/versions.ts';
import type { Server } from '../core.ts';

export type MemberVersionsDeps = Pick<Server, 'calls' | 'cluster' | 'memberId' | 'serverVersion'>;

/** This member's. */
export function ownVersion({ serverVersion, cluster }: Pick<Server, 'cluster' | 'serverVersion'>): MemberVersion {
  return { server: standsFor(serverVersion, cluster.version, cluster.downgrade), newest: serverVersion };
}

/** Every member's, this one's first; undefined where one does not answer. */
export async function memberVersions(deps: MemberVersionsDeps): Promise<(MemberVersion | undefined)[]> {
  const { cluster, memberId, calls } = deps;
  const others = cluster.members().filter(({ id }) => id !== memberId);
  const answers = others.map(({ peerURLs }) => calls.versions(peerURLs).catch(() => undefined));
  return [ownVersion(deps), ...(await Promise.all(answers))];
}
