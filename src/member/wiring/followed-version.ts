/** Reacts when the cluster version changes or is reloaded: updates the metric, and stops a member that is too old. */
import { CLUSTER_VERSION_MAX } from '#adapters/config/version.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import { shortVersion, tooOldFor } from '#core/membership/versions.ts';
import type { EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { LogCompactor } from '#server/raft/log-compactor.ts';
import type { MemberDeps } from './member-deps.ts';

export class FollowedVersion {
  readonly #cluster: Cluster;
  readonly #metrics: EtcdMetrics;
  readonly #logCompactor: LogCompactor;
  readonly #onFatal: MemberDeps['onFatal'];
  /** The version that the metrics show. */
  #shown: string | undefined;

  constructor(cluster: Cluster, { metrics, onFatal }: MemberDeps, logCompactor: LogCompactor) {
    this.#cluster = cluster;
    this.#metrics = metrics;
    this.#logCompactor = logCompactor;
    this.#onFatal = onFatal;
  }

  changed(): void {
    const { version, downgrade } = this.#cluster;
    this.#show(version === undefined ? undefined : shortVersion(version));
    if (downgrade.isEnabled) this.#logCompactor.forgetCommitted();
    // A member that is too old may not understand the entries that follow.
    const problem = tooOldFor(version, CLUSTER_VERSION_MAX);
    if (problem !== undefined) this.#onFatal('this member is too old for the cluster version', new Error(problem));
  }

  #show(version: string | undefined): void {
    if (version === this.#shown) return;
    const { clusterVersion } = this.#metrics;
    if (this.#shown !== undefined) clusterVersion.with(this.#shown).set(0);
    if (version !== undefined) clusterVersion.with(version).set(1);
    this.#shown = version;
  }
}
