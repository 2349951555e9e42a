/** What the removal of Kubernetes objects that were created since the revision must take into account. */
import { startsWithBytes } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { readObject } from '#core/kubernetes/fields.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { keyAt, NOW, scan, withPrefix } from './history.ts';
import { isDeletedWithClaim, volumeNameOf } from './losses.ts';
import { isOpaque, isSameObject } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { inScope, namespaceKey, narrower, registryKey } from './scope.ts';
import type { Step } from './step.ts';

const AFTER_REMOVAL = {
  nodes: 'Restart the kubelets of the removed Nodes, so that they register again.',
  persistentvolumes: 'Delete the storage of the removed PersistentVolumes yourself: no controller knows of it now.',
} as const;
const CLAIMS = 'persistentvolumeclaims/';
const VOLUMES = 'persistentvolumes/';

/** Lets a plan read the claims once for all its encrypted objects. */
const keepsSome = new WeakMap<UndoRequest, Promise<boolean>>();

/** Whether the plan also removes the object's namespace. */
export async function losesNamespace(request: UndoRequest, live: KeyValue): Promise<boolean> {
  const { history, scope, revision } = request;
  const key = namespaceKey(scope, parseKey(live.key, scope.root)?.namespace ?? '');
  return covers(request, key) && (await keyAt(history, key, revision)) === undefined;
}

/** Whether it is a claim whose removal could make Kubernetes delete the storage, because the plan leaves its volume bound. */
export async function releasesStorage(request: UndoRequest, live: KeyValue): Promise<boolean> {
  const { cluster, history, scope, revision, revertModified } = request;
  if (parseKey(live.key, scope.root)?.resource !== 'persistentvolumeclaims') return false;
  if (isOpaque(live.value)) return keepsEncrypted(request);
  const name = volumeNameOf(live.value);
  const key = registryKey(scope, `${VOLUMES}${name}`);
  const volume = name === '' ? undefined : await keyAt(cluster, key, NOW);
  if (volume === undefined) return false;
  if (isOpaque(volume.value)) return keepsEncrypted(request);
  if (covers(request, key) && (revertModified || (await keyAt(history, key, revision)) === undefined)) return false;
  return isDeletedWithClaim(volume.value);
}

function covers({ scope, excluded }: UndoRequest, key: Uint8Array): boolean {
  return inScope(scope, key) && !excluded.some((prefix) => startsWithBytes(key, prefix));
}

/** Whether it is the volume of a claim that undo leaves in place. */
export async function holdsKeptClaim(request: UndoRequest, live: KeyValue): Promise<boolean> {
  const { cluster, scope } = request;
  if (parseKey(live.key, scope.root)?.resource !== 'persistentvolumes') return false;
  if (isOpaque(live.value)) return keepsEncrypted(request);
  const path = readObject(live.value, ({ fields }) => {
    const claim = fields.message(2, 'spec').message(4, 'claimRef');
    return `${claim.text(2, 'namespace')}/${claim.text(3, 'name')}`;
  });
  const key = registryKey(scope, `${CLAIMS}${path ?? ''}`);
  const claim = inScope(scope, key) ? await keyAt(cluster, key, NOW) : undefined;
  if (claim === undefined) return false;
  return isOpaque(claim.value) ? keepsEncrypted(request) : isKept(request, claim);
}

/** An encrypted claim or volume may be bound to any other, so it goes only if the plan rewinds them all. */
function keepsEncrypted(request: UndoRequest): Promise<boolean> {
  return keepsSome.getOrInsertComputed(request, keepsSomeStorage);
}

async function keepsSomeStorage(request: UndoRequest): Promise<boolean> {
  const { cluster, scope, excluded, revertModified } = request;
  const volumes = registryKey(scope, VOLUMES);
  if (!revertModified || !inScope(scope, volumes)) return true;
  if (excluded.some((prefix) => narrower(prefix, volumes) !== undefined)) return true;
  const prefix = narrower(scope.prefix, registryKey(scope, CLAIMS));
  if (prefix === undefined) return false;
  for await (const claim of scan(cluster, withPrefix(prefix), NOW)) if (await isKept(request, claim)) return true;
  return false;
}

/** A claim stays as it is if it is excluded, has replaced an earlier one, or is not reverted. */
async function isKept(request: UndoRequest, claim: KeyValue): Promise<boolean> {
  const { history, scope, revision, revertModified } = request;
  if (!covers(request, claim.key)) return true;
  const earlier = await keyAt(history, claim.key, revision);
  return earlier !== undefined && (!revertModified || !isSameObject(scope, earlier, claim));
}

export function removalAdvice(steps: readonly Step[]): string[] {
  const removed = new Set(steps.filter(({ action }) => action === 'remove').map(({ object }) => object?.resource));
  return Object.entries(AFTER_REMOVAL).flatMap(([resource, advice]) => (removed.has(resource) ? advice : []));
}
