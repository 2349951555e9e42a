/** Checks the releases of etcd before a command adds or stops a member. The member's own start would refuse too late. */
import { divergenceUnderAuth, fixedRelease, neededUpgrade } from '#core/membership/etcd-releases.ts';
import { NESTED_TXN_RISK } from '../doctor/environment.ts';
import { briefly, Refusal, retry, type Context } from './steps.ts';
import { labelOf, servingVoters, type ClusterApi, type ClusterView } from './view.ts';

export interface EtcdPeer {
  readonly who: string;
  readonly version: string;
}

export function etcdPeersOf({ members }: ClusterView): EtcdPeer[] {
  return members.flatMap((member) =>
    member.state?.release.startsWith('etcd') === true
      ? { who: labelOf(member), version: member.state.etcdVersion }
      : [],
  );
}

/** Refuses a release whose differences this cluster can meet, and warns of the others. `remedy` precedes a version. */
export async function checkEtcdPeers(
  context: Context,
  { api, view }: { readonly api: ClusterApi; readonly view: ClusterView | undefined },
  peers: readonly EtcdPeer[],
  remedy: string,
): Promise<void> {
  const old = peers.filter(({ version }) => fixedRelease(version) !== undefined);
  if (old.length === 0) return;
  const voter = view && servingVoters(view)[0];
  const hasAuth = voter !== undefined && (await retry(briefly(context), () => api.hasAuth(voter.state.url)));
  for (const { who, version } of old) {
    const needed = neededUpgrade(version, hasAuth);
    if (needed === undefined) continue;
    const tooOld = `${who} is etcd ${version}, which is too old to share a cluster with quorate: ${remedy} ${needed} or later`;
    throw new Refusal((hasAuth && divergenceUnderAuth(who, version, remedy)) || tooOld);
  }
  const versions = [...new Set(old.map(({ version }) => version))].join(', ');
  context.report.warn(`while etcd ${versions} runs beside quorate, ${NESTED_TXN_RISK}`);
}
