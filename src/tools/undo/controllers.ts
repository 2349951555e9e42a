/** Names the controllers that would work against a rewind. Those with leader election show themselves by their Leases. */
import { startsWithBytes } from '#core/base/bytes.ts';
import { safeText } from '#core/base/key-text.ts';
import { readObject } from '#core/kubernetes/fields.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { ifPermitted, NOW, scan, withPrefix } from './history.ts';
import type { UndoRequest } from './request.ts';
import { namespaceKey, registryKey } from './scope.ts';

const CONTROLLER_MANAGER = 'kube-controller-manager';
/** The Leases of kubelets and API servers, which keep running. */
const HEARTBEAT = /^(?:kube-node-lease\/|kube-system\/(?:kube-)?apiserver-)/;

/** kube-controller-manager, and each Lease that was renewed since the revision. undefined outside of Kubernetes. */
export async function controllersOf({ cluster, scope, revision }: UndoRequest): Promise<string[] | undefined> {
  const [namespaces, leases] = [withPrefix(namespaceKey(scope, '')), withPrefix(registryKey(scope, 'leases/'))];
  const isBelowRoot =
    scope.namespaces.length > 0 ||
    startsWithBytes(scope.prefix, scope.root) ||
    startsWithBytes(scope.root, scope.prefix);
  if (!isBelowRoot || (await ifPermitted(cluster.read(namespaces, NOW, 1)))?.length === 0) return undefined;
  const controllers = [CONTROLLER_MANAGER];
  if ((await ifPermitted(cluster.read(leases, NOW, 1))) === undefined) return controllers;
  for await (const { key, value, modRevision } of scan(cluster, leases, NOW)) {
    const { namespace = '', name = '' } = parseKey(key, scope.root) ?? {};
    const path = `${namespace}/${name}`;
    if (modRevision <= revision || HEARTBEAT.test(path) || name === CONTROLLER_MANAGER) continue;
    const holder = readObject(value, ({ fields }) => fields.message(2, 'spec').text(1, 'holderIdentity'));
    controllers.push(safeText(`the holder of Lease ${path}${holder ? ` (${holder})` : ''}`));
  }
  return controllers;
}
