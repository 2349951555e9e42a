/** Downgrades the cluster to an earlier minor version (etcd-behaviour §2.10). */
import { composed } from '#core/apply/proposal.ts';
import { Code, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { DowngradeAction, type DowngradeRequest, type DowngradeResponseInit } from '#core/gen/rpc.ts';
import { isDowngradeFrom, isReached, isSupportedTarget, parseTarget, shortVersion } from '#core/membership/versions.ts';
import type { Server, ServerCore } from '../core.ts';
import { memberVersions, type MemberVersionsDeps } from '../peers/member-versions.ts';

export type DowngradeDeps = MemberVersionsDeps & Pick<Server, 'core' | 'store'>;

/** Rejects with WrongDowngradeVersionFormat, InvalidDowngradeTargetVersion, DowngradeInProcess, ClusterVersionUnavailable. */
export async function downgrade(deps: DowngradeDeps, request: DowngradeRequest): Promise<DowngradeResponseInit> {
  switch (request.action) {
    case DowngradeAction.VALIDATE:
      await validate(deps, request.version);
      return response(deps);
    case DowngradeAction.ENABLE:
      await setDowngrade(deps.core, { enabled: true, ver: await validate(deps, request.version) });
      return response(deps);
    case DowngradeAction.CANCEL:
      await deps.core.linearizable();
      // etcd also succeeds if there is nothing to cancel.
      if (deps.cluster.downgrade.isEnabled) await setDowngrade(deps.core, { enabled: false, ver: '' });
      return response(deps);
    default:
      throw new EtcdError(Code.Unknown, 'etcdserver: unknown method');
  }
}

/** Proposes enabling or cancelling a downgrade. */
export async function setDowngrade(core: ServerCore, request: { enabled: boolean; ver: string }): Promise<void> {
  await core.proposeInternal(composed({ downgradeInfoSet: request }));
}

/** Returns the target as a cluster version. */
async function validate(deps: DowngradeDeps, text: string): Promise<string> {
  const target = parseTarget(text);
  if (target === undefined) throw etcdError('WrongDowngradeVersionFormat');
  clusterVersion(deps);
  await deps.core.linearizable();
  if (!isDowngradeFrom(clusterVersion(deps), target)) throw etcdError('InvalidDowngradeTargetVersion');
  if (await isInProgress(deps)) throw etcdError('DowngradeInProcess');
  if (!isSupportedTarget(target)) throw etcdError('InvalidDowngradeTargetVersion');
  return target;
}

/**
 * A downgrade no longer counts as in progress once every member reports the target version, so the next one can begin.
 */
async function isInProgress(deps: DowngradeDeps): Promise<boolean> {
  const { cluster } = deps;
  const { isEnabled, targetVersion } = cluster.downgrade;
  if (!isEnabled) return false;
  return cluster.version !== targetVersion || !isReached(targetVersion, await memberVersions(deps));
}

function clusterVersion({ cluster }: DowngradeDeps): string {
  const { version } = cluster;
  if (version === undefined) throw etcdError('ClusterVersionUnavailable');
  return version;
}

function response(deps: DowngradeDeps): DowngradeResponseInit {
  const { core, store } = deps;
  return { header: core.header(store.currentRev), version: shortVersion(clusterVersion(deps)) };
}
