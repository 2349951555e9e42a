/** Predicts the effect of membership changes. A committed change may still be rejected when it is applied. */
import { EtcdError } from '#core/base/etcd-error.ts';
import { decodeConfChange, EntryType, type Entry } from '#core/gen/raftpb.ts';
import type { Cluster, MemberChange } from '#core/membership/cluster.ts';
import { changeOf } from './membership.ts';

export interface Rehearsal {
  /** The membership changes that would take effect. */
  readonly accepted: readonly Entry[];
  /** The cluster after them. */
  readonly cluster: Cluster;
}

/** `entries` follow the state of `applied`, which stays unchanged. */
export function rehearse(applied: Cluster, entries: readonly Entry[], learnersMax: number): Rehearsal {
  const cluster = applied.detachedCopy();
  const accepted: Entry[] = [];
  for (const entry of entries) {
    if (entry.type !== EntryType.EntryConfChange) continue;
    if (tryChange(cluster, changeOf(decodeConfChange(entry.data)), learnersMax)) accepted.push(entry);
  }
  return { accepted, cluster };
}

function tryChange(cluster: Cluster, change: MemberChange, learnersMax: number): boolean {
  try {
    cluster.checkChange(change, learnersMax);
  } catch (error) {
    if (error instanceof EtcdError) return false;
    throw error;
  }
  cluster.apply(change);
  return true;
}
