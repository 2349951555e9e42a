/** Decides whether the conversion of etcd's data must ask the peers for their releases first (etcd-mix.ts). */
import { checkBeforeConversion } from '#server/peers/etcd-mix.ts';
import type { StoredCluster } from '../migrate/stored-cluster.ts';
import type { StateDeps } from './member-state.ts';
import { askPeers } from './waits.ts';

export function mixCheck(
  { config, network, clock }: StateDeps,
  signal: AbortSignal,
): (cluster: StoredCluster) => Promise<void> {
  return async ({ peers, hasAuth }) => {
    if (config.forceNewCluster || (!hasAuth && config.auth.rootPasswordFile === undefined)) return;
    await askPeers(network.calls(undefined), signal, (calls) => checkBeforeConversion({ calls, clock }, peers, signal));
  };
}
