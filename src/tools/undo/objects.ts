/** What undo knows about a Kubernetes object, and which objects it leaves to their controllers. */
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { readObject } from '#core/kubernetes/fields.ts';
import { parseKey, textOf, type ObjectKey } from '#core/kubernetes/key.ts';
import { metadataOf, type ObjectMetadata } from '#core/kubernetes/metadata.ts';
import { encodingOf } from '#core/kubernetes/encoding.ts';
import { unframed } from '#core/kubernetes/frame.ts';
import { keyAt, type History } from './history.ts';
import { registryKey, type Scope } from './scope.ts';

export interface ObjectInfo extends ObjectKey {
  /** undefined if the value is unreadable, as an encrypted one is. */
  readonly metadata: ObjectMetadata | undefined;
}

/** Why a key is deliberately left as it is. Each text follows a count in the plan. */
export const SKIPPED = {
  lease: 'attached to a lease',
  liveLease: 'Leases, which their holders renew',
  event: 'Events',
  managed: 'Pods, Endpoints and other objects that their controllers maintain',
  opaquePod: 'encrypted Pods; those without a controller do not come back',
  boundVolume: 'volumes that may belong to claims that stay',
  internal: "the API server's own bookkeeping",
  excluded: 'excluded',
  otherDeletion: 'deleted separately; undo lists those deletions without --deletion and --to-revision',
  restored: 'already restored',
  modified: 'modified since; --revert-modified reverts them',
  newer: 'created since; --remove-newer removes them',
} as const;

export type SkipReason = keyof typeof SKIPPED;

const ENDPOINTS_MANAGER = 'endpoints.kubernetes.io/managed-by';
const SLICE_CONTROLLERS = ['endpointslice-controller.k8s.io', 'endpointslicemirroring-controller.k8s.io'];

/** undefined for a key outside the registry. */
export function objectInfo({ root }: Scope, { key, value }: KeyValue): ObjectInfo | undefined {
  const parsed = parseKey(key, root);
  return parsed && { ...parsed, metadata: metadataOf(value) };
}

export function isSameObject(scope: Scope, earlier: KeyValue, live: KeyValue): boolean {
  const uid = objectInfo(scope, live)?.metadata?.uid ?? '';
  return (
    live.createRevision === earlier.createRevision || (uid !== '' && uid === objectInfo(scope, earlier)?.metadata?.uid)
  );
}

export function isTerminating(value: Uint8Array): boolean {
  return metadataOf(value)?.deletionSeconds !== undefined;
}

/** Whether an object's metadata is hidden. Undo treats every encoding that it cannot read like encryption. */
export function isOpaque(value: Uint8Array): boolean {
  const { type } = encodingOf(unframed(value));
  return value.length > 0 && type !== 'protobuf' && type !== 'json' && type !== 'cbor';
}

/** The objects that kube-controller-manager creates as soon as it sees a namespace without them. */
export function isNamespaceDefault({ resource, name }: ObjectKey): boolean {
  return (
    (resource === 'serviceaccounts' && name === 'default') || (resource === 'configmaps' && name === 'kube-root-ca.crt')
  );
}

/** A Lease object, as opposed to a key with a lease. Changing one would depose its holder, or mark its Node as lost. */
export function isLeaseObject({ root }: Scope, key: Uint8Array): boolean {
  return parseKey(key, root)?.resource === 'leases';
}

export function isStorage(object: ObjectKey | undefined): boolean {
  return object?.resource === 'persistentvolumeclaims' || object?.resource === 'persistentvolumes';
}

/** The reasons to skip a key that its own version shows. `root` is undefined outside of Kubernetes. */
export function routineReason(root: Uint8Array | undefined, { key, value, lease }: KeyValue): SkipReason | undefined {
  const resource = root && parseKey(key, root)?.resource;
  if (resource === 'events') return 'event';
  if (lease !== 0n) return 'lease';
  if (resource === 'ranges' || textOf(key) === 'compact_rev_key') return 'internal';
  if (resource === 'pods' && isOpaque(value)) return 'opaquePod';
  if (resource === 'pods' && hasController(metadataOf(value))) return 'managed';
  if (resource === 'endpoints' && new Map(metadataOf(value)?.labels).get(ENDPOINTS_MANAGER) === 'endpoint-controller')
    return 'managed';
  if (resource === 'endpointslices' && (isOpaque(value) || isManagedSlice(metadataOf(value)))) return 'managed';
  return undefined;
}

/** Other objects are read at `revision`. */
export async function skipReason(
  history: History,
  revision: number,
  scope: Scope,
  kv: KeyValue,
): Promise<SkipReason | undefined> {
  const object = parseKey(kv.key, scope.root);
  const reason = routineReason(scope.root, kv);
  if (reason !== undefined || object?.resource !== 'endpoints') return reason;
  // Endpoints are written by hand unless their Service has a selector.
  const service = await keyAt(
    history,
    registryKey(scope, `services/specs/${object.namespace}/${object.name}`),
    revision,
  );
  return service !== undefined && hasSelector(service.value) ? 'managed' : undefined;
}

function hasController(metadata: ObjectMetadata | undefined): boolean {
  return metadata?.owners.some(({ isController }) => isController) === true;
}

function isManagedSlice(metadata: ObjectMetadata | undefined): boolean {
  const manager = new Map(metadata?.labels).get('endpointslice.kubernetes.io/managed-by') ?? '';
  return hasController(metadata) || SLICE_CONTROLLERS.includes(manager);
}

function hasSelector(service: Uint8Array): boolean {
  return readObject(service, ({ fields }) => fields.message(2, 'spec').textMap(2, 'selector').length > 0) === true;
}
