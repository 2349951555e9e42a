/**
 * On the leader: updates the cluster version from the members' versions and any requested downgrade (etcd-behaviour
 * §9.5).
 */
import { composed } from '#core/apply/proposal.ts';
import { isReached, type MemberVersion, minorOf, nextClusterVersion, wouldRise } from '#core/membership/versions.ts';
import type { Server, ServerCore } from '../core.ts';
import { setDowngrade } from '../api/downgrade.ts';
import { memberVersions } from '../peers/member-versions.ts';

/** As etcd. */
const PERIOD_MS = 4000;

export type ClusterVersionMonitorDeps = Pick<
  Server,
  'core' | 'calls' | 'clock' | 'cluster' | 'logger' | 'memberId' | 'node' | 'serverVersion'
>;

export class ClusterVersionMonitor {
  readonly #core: ServerCore;
  readonly #deps: ClusterVersionMonitorDeps;
  /** How often to check whether a downgrade has finished. 0: never. */
  readonly #downgradeCheckMs: number;
  readonly #cancels = new Set<() => void>();
  #deciding = false;

  constructor(deps: ClusterVersionMonitorDeps, downgradeCheckMs: number) {
    this.#core = deps.core;
    this.#deps = deps;
    this.#downgradeCheckMs = downgradeCheckMs;
  }

  start(): void {
    this.#every(PERIOD_MS, () => this.decide());
    if (this.#downgradeCheckMs > 0) this.#every(this.#downgradeCheckMs, () => this.#endDowngrade());
  }

  stop(): void {
    for (const cancel of this.#cancels) cancel();
    this.#cancels.clear();
  }

  /** Sets the version now if it has to change. */
  async decide(): Promise<void> {
    const { node, cluster, logger } = this.#deps;
    if (!node.isLeader || this.#deciding) return;
    this.#deciding = true;
    // Propose only in this term. Forwarded to a later leader, a stale decision could override that leader's own.
    const { term } = node;
    try {
      const versions = await memberVersions(this.#deps);
      const current = cluster.version;
      const ver = nextClusterVersion(current, lowestOf(versions), cluster.downgrade);
      if (ver === undefined || !node.isLeader) return;
      await this.#core.proposeInternal(composed({ clusterVersionSet: { ver } }), term);
      logger.info('updated cluster version', { from: current, to: ver });
    } catch (error) {
      logger.warn('failed to update the cluster version', { error: String(error) });
    } finally {
      this.#deciding = false;
    }
  }

  /**
   * Ends the downgrade once all members report the target version. If all of them also support a newer version, only
   * the downgrade keeps the cluster version from rising. It then stays enabled until it is cancelled, or until a member
   * joins that supports only the target version.
   */
  async #endDowngrade(): Promise<void> {
    const { node, cluster, logger } = this.#deps;
    const { isEnabled, targetVersion } = cluster.downgrade;
    if (!node.isLeader || !isEnabled) return;
    const versions = await memberVersions(this.#deps);
    if (!isReached(targetVersion, versions) || wouldRise(targetVersion, versions)) return;
    try {
      await setDowngrade(this.#core, { enabled: false, ver: '' });
      logger.info('the cluster has been downgraded', { 'cluster-version': targetVersion });
    } catch (error) {
      logger.warn('failed to end the downgrade', { error: String(error) });
    }
  }

  #every(periodMs: number, act: () => Promise<void>): void {
    const cancel = this.#deps.clock.after(periodMs, () => {
      this.#cancels.delete(cancel);
      this.#every(periodMs, act);
      void act();
    });
    this.#cancels.add(cancel);
  }
}

/** The lowest server version, or undefined if any member's version is unknown. */
function lowestOf(members: readonly (MemberVersion | undefined)[]): string | undefined {
  const versions = members.map((member) => member?.server);
  return versions.reduce((lowest, version) => {
    if (lowest === undefined || version === undefined) return undefined;
    return minorOf(version) < minorOf(lowest) ? version : lowest;
  });
}
