/** What the removal of newer Kubernetes objects, and the revert of a volume, must take into account. */
import { startsWithBytes } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { readObject } from '#core/kubernetes/fields.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { metadataOf } from '#core/kubernetes/metadata.ts';
import { keyAt, NOW, scan, withPrefix } from './history.ts';
import { isDeletedWithClaim, volumeNameOf } from './losses.ts';
import { isOpaque, isSameObject } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { inScope, namespaceKey, registryKey } from './scope.ts';
import type { Step } from './step.ts';

const AFTER_REMOVAL = {
  nodes: 'Restart the kubelets of the removed Nodes, so that they register again.',
  persistentvolumes: 'Delete the storage of the removed PersistentVolumes yourself: no controller knows of it now.',
} as const;
export const CLAIMS = 'persistentvolumeclaims/';
export const VOLUMES = 'persistentvolumes/';

/** Lets a plan read the claims and volumes once for all its encrypted objects. */
const keepsSome = new WeakMap<UndoRequest, Promise<boolean>>();

/** Whether the plan also removes the object's namespace. */
export async function losesNamespace(request: UndoRequest, live: KeyValue): Promise<boolean> {
  const { history, scope, revision } = request;
  const key = namespaceKey(scope, parseKey(live.key, scope.root)?.namespace ?? '');
  return covers(request, key) && (await keyAt(history, key, revision)) === undefined;
}

/** Whether it is a claim whose removal could make Kubernetes delete the storage, because the plan leaves its volume bound. */
export async function releasesStorage(request: UndoRequest, live: KeyValue): Promise<boolean> {
  const { cluster, scope } = request;
  if (parseKey(live.key, scope.root)?.resource !== 'persistentvolumeclaims') return false;
  if (isOpaque(live.value)) return keepsEncrypted(request);
  const name = volumeNameOf(live.value);
  const key = registryKey(scope, `${VOLUMES}${name}`);
  const volume = name === '' ? undefined : await keyAt(cluster, key, NOW);
  if (volume === undefined) return false;
  if (isOpaque(volume.value)) return keepsEncrypted(request);
  return isDeletedWithClaim(volume.value) && isKept(request, volume);
}

function covers({ scope, excluded }: UndoRequest, key: Uint8Array): boolean {
  return inScope(scope, key) && !excluded.some((prefix) => startsWithBytes(key, prefix));
}

/** Whether it is the volume of a claim that undo leaves in place. */
export async function holdsKeptClaim(request: UndoRequest, live: KeyValue): Promise<boolean> {
  if (!isVolume(request, live)) return false;
  if (isOpaque(live.value)) return keepsEncrypted(request);
  const claim = await keyAt(request.cluster, claimRefOf(request, live).key, NOW);
  if (claim === undefined) return false;
  return isOpaque(claim.value) ? keepsEncrypted(request) : isKept(request, claim);
}

/** Whether it is a version of a volume that Kubernetes would delete, because another claim has replaced its own. */
export async function hasReplacedClaim(request: UndoRequest, version: KeyValue): Promise<boolean> {
  if (!isVolume(request, version) || !isDeletedWithClaim(version.value)) return false;
  const { key, uid } = claimRefOf(request, version);
  const claim = uid === '' ? undefined : await keyAt(request.cluster, key, NOW);
  const liveUid = claim && metadataOf(claim.value)?.uid;
  return liveUid !== undefined && liveUid !== uid;
}

function isVolume({ scope }: UndoRequest, { key }: KeyValue): boolean {
  return parseKey(key, scope.root)?.resource === 'persistentvolumes';
}

function claimRefOf({ scope }: UndoRequest, volume: KeyValue): { key: Uint8Array; uid: string } {
  const { path = '', uid = '' } =
    readObject(volume.value, ({ fields }) => {
      const claim = fields.message(2, 'spec').message(4, 'claimRef');
      return { path: `${claim.text(2, 'namespace')}/${claim.text(3, 'name')}`, uid: claim.text(4, 'uid') };
    }) ?? {};
  return { key: registryKey(scope, `${CLAIMS}${path}`), uid };
}

/** An encrypted claim or volume may be bound to any other, so it goes only if the plan rewinds them all. */
function keepsEncrypted(request: UndoRequest): Promise<boolean> {
  return keepsSome.getOrInsertComputed(request, keepsSomeStorage);
}

async function keepsSomeStorage(request: UndoRequest): Promise<boolean> {
  const { cluster, scope, revertModified } = request;
  const prefixes = [CLAIMS, VOLUMES].map((path) => registryKey(scope, path));
  if (!revertModified || !prefixes.every((prefix) => inScope(scope, prefix))) return true;
  for (const prefix of prefixes)
    for await (const live of scan(cluster, withPrefix(prefix), NOW)) if (await isKept(request, live)) return true;
  return false;
}

/** Whether a claim or volume stays as it is: the plan omits it, or may not remove or revert it. */
async function isKept(request: UndoRequest, live: KeyValue): Promise<boolean> {
  const { history, scope, revision, revertModified, plannedAt } = request;
  if (!covers(request, live.key) || live.modRevision > plannedAt) return true;
  const earlier = await keyAt(history, live.key, revision);
  if (earlier === undefined) return false;
  return !revertModified || !isSameObject(scope, earlier, live) || hasReplacedClaim(request, earlier);
}

export function removalAdvice(steps: readonly Step[]): string[] {
  const removed = new Set(steps.filter(({ action }) => action === 'remove').map(({ object }) => object?.resource));
  return Object.entries(AFTER_REMOVAL).flatMap(([resource, advice]) => (removed.has(resource) ? advice : []));
}
