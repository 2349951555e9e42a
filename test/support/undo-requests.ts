/** Lists and plans on a MemoryCluster, with the defaults of `quorate undo`. */
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { Roots } from '#core/kubernetes/roots.ts';
import { findDeletions } from '#tools/undo/deletions.ts';
import type { Deletion } from '#tools/undo/grouping.ts';
import type { Cluster } from '#tools/undo/history.ts';
import { planUndo, type Plan } from '#tools/undo/plan.ts';
import type { UndoRequest } from '#tools/undo/request.ts';
import type { Keys } from '#tools/undo/scope.ts';

export const DEFAULT_ROOT = utf8Encode('/registry/');

export async function deletionsIn(cluster: Cluster, only: Partial<Keys> = {}): Promise<readonly Deletion[]> {
  const keys = { prefix: EMPTY, namespaces: [], ...only };
  return (await findDeletions({ cluster, history: cluster, keys, roots: new Roots(DEFAULT_ROOT) })).deletions;
}

export async function planOn(
  cluster: Cluster,
  request: Partial<UndoRequest> & Pick<UndoRequest, 'scope' | 'revision'>,
): Promise<Plan> {
  const defaults = {
    deletion: undefined,
    withDependents: false,
    excluded: [],
    revertModified: false,
    removeNewer: false,
    isRewind: false,
    planBytesMax: 1e9,
  };
  const plannedAt = await cluster.currentRevision();
  return planUndo({
    ...defaults,
    cluster,
    history: cluster,
    roots: new Roots(request.scope.root),
    plannedAt,
    ...request,
  });
}

/** Uses only what the list prints of a deletion. */
export function planRow(cluster: Cluster, row: Deletion, more: Partial<UndoRequest> = {}): Promise<Plan> {
  const { root = DEFAULT_ROOT, prefix, namespaces, selector, dependents = [] } = row;
  return planOn(cluster, {
    scope: { root, prefix, namespaces },
    deletion: selector,
    withDependents: dependents.length > 0,
    revision: selector.first - 1,
    ...more,
  });
}
