/** A container is an object whose deletion also deletes its contents: a Namespace or a CustomResourceDefinition. */
import { parseKey, type ObjectKey } from '#core/kubernetes/key.ts';
import { registryKey } from './scope.ts';

export const NAMESPACES = 'namespaces';
export const DEFINITIONS = 'customresourcedefinitions.apiextensions.k8s.io';

export interface Container {
  readonly resource: typeof NAMESPACES | typeof DEFINITIONS;
  readonly name: string;
}

const PATHS = { [NAMESPACES]: 'namespaces/', [DEFINITIONS]: 'apiextensions.k8s.io/customresourcedefinitions/' };
/** The built-in types whose keys contain their group. */
const BUILT_IN_GROUPS = /\.(?:apiextensions|apiregistration)\.k8s\.io$/;

export function containerKey(root: Uint8Array, { resource, name }: Container): Uint8Array {
  return registryKey({ root }, PATHS[resource] + name);
}

/** The prefixes of all containers' own keys. */
export function containerPrefixes(root: Uint8Array): Uint8Array[] {
  return Object.values(PATHS).map((path) => registryKey({ root }, path));
}

/** The container that is stored at this key. */
export function containerAt(root: Uint8Array, key: Uint8Array): Container | undefined {
  const { resource, name = '' } = parseKey(key, root) ?? {};
  return resource === NAMESPACES || resource === DEFINITIONS ? { resource, name } : undefined;
}

/** The containers whose deletion deletes this object. A container counts as its own. */
export function containersOf({ resource, namespace, name }: ObjectKey): Container[] {
  if (resource === NAMESPACES || resource === DEFINITIONS) return [{ resource, name }];
  const containers: Container[] = namespace === '' ? [] : [{ resource: NAMESPACES, name: namespace }];
  if (resource.includes('.') && !BUILT_IN_GROUPS.test(resource))
    containers.push({ resource: DEFINITIONS, name: resource });
  return containers;
}

/** The prefix of a definition's objects. */
export function customPrefix(root: Uint8Array, definition: string): Uint8Array {
  const dot = definition.indexOf('.');
  return registryKey({ root }, `${definition.slice(dot + 1)}/${definition.slice(0, dot)}/`);
}

/** As in "namespace shop". The name is not escaped. */
export function containerText({ resource, name }: Container): string {
  return `${resource === NAMESPACES ? 'namespace' : 'CustomResourceDefinition'} ${name}`;
}
