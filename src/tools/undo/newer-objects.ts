/** What the removal of Kubernetes objects that were created since the revision must take into account. */
import { startsWithBytes } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { readObject } from '#core/kubernetes/fields.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { keyAt, NOW } from './history.ts';
import { isOpaque, isSameObject } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { inScope, namespaceKey, registryKey } from './scope.ts';
import type { Step } from './step.ts';

const AFTER_REMOVAL = {
  nodes: 'Restart the kubelets of the removed Nodes, so that they register again.',
  persistentvolumes: 'Delete the storage of the removed PersistentVolumes yourself: no controller knows of it now.',
} as const;

/** Whether the plan also removes the object's namespace. */
export async function losesNamespace(
  { history, scope, revision, excluded }: UndoRequest,
  live: KeyValue,
): Promise<boolean> {
  const key = namespaceKey(scope, parseKey(live.key, scope.root)?.namespace ?? '');
  if (!inScope(scope, key) || excluded.some((prefix) => startsWithBytes(key, prefix))) return false;
  return (await keyAt(history, key, revision)) === undefined;
}

/** Whether it is the volume of a claim that undo leaves in place, because it has replaced an earlier one. */
export async function holdsRecreatedClaim(
  { cluster, history, scope, revision }: UndoRequest,
  live: KeyValue,
): Promise<boolean> {
  if (parseKey(live.key, scope.root)?.resource !== 'persistentvolumes' || isOpaque(live.value)) return false;
  const path = readObject(live.value, ({ fields }) => {
    const claim = fields.message(2, 'spec').message(4, 'claimRef');
    return `${claim.text(2, 'namespace')}/${claim.text(3, 'name')}`;
  });
  const key = registryKey(scope, `persistentvolumeclaims/${path ?? ''}`);
  if (!inScope(scope, key)) return false;
  const [earlier, now] = [await keyAt(history, key, revision), await keyAt(cluster, key, NOW)];
  return earlier !== undefined && now !== undefined && !isSameObject(scope, earlier, now);
}

export function removalAdvice(steps: readonly Step[]): string[] {
  const removed = new Set(steps.filter(({ action }) => action === 'remove').map(({ object }) => object?.resource));
  return Object.entries(AFTER_REMOVAL).flatMap(([resource, advice]) => (removed.has(resource) ? advice : []));
}
