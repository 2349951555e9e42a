/**
 * Parses the keys under which kube-apiserver stores objects:
 *
 *     /registry/<resource>/[<namespace>/]<name>            built-in types
 *     /registry/<group>/<resource>/[<namespace>/]<name>    custom resources; a group always contains a dot
 *
 * A name never contains a slash, so the number of segments shows whether an object is namespaced.
 */
import { fromBinaryString, startsWithBytes, toBinaryString } from '../base/bytes.ts';
import { utf8Decode } from '../base/utf8.ts';

/** The default of kube-apiserver's --etcd-prefix, with the slash that follows it. */
export const REGISTRY = '/registry/';

const REGISTRY_BYTES = fromBinaryString(REGISTRY);
/** Holds two types, `services/specs` and `services/endpoints`. */
const SERVICES = fromBinaryString('services/');
const SLASH = 0x2f;
const DOT = 0x2e;

/** Built-in types whose path differs from the resource's name. */
const IRREGULAR: ReadonlyMap<string, string> = new Map([
  ['services/specs', 'services'],
  ['services/endpoints', 'endpoints'],
  ['minions', 'nodes'],
  ['controllers', 'replicationcontrollers'],
  ['ingress', 'ingresses'],
  ['podsecuritypolicy', 'podsecuritypolicies'],
]);

/** The strings come from the key and may contain any character: escape them before display. */
export interface ObjectKey {
  /** As kubectl names it: `pods`, `nodes`, `widgets.example.com`. */
  readonly resource: string;
  /** Empty for a cluster-scoped object. */
  readonly namespace: string;
  readonly name: string;
}

/** Returns undefined for a key outside `root`, and for one without a resource type or a name. */
export function parseKey(key: Uint8Array, root = REGISTRY_BYTES): ObjectKey | undefined {
  const typeEnd = resourcePrefixLength(key, root);
  const nameStart = namespacePrefixLength(key, typeEnd) || typeEnd;
  if (typeEnd === 0 || nameStart === key.length) return undefined;
  return {
    resource: resourceName(key.subarray(0, typeEnd), root),
    namespace: nameStart === typeEnd ? '' : textOf(key.subarray(typeEnd, nameStart - 1)),
    name: textOf(key.subarray(nameStart)),
  };
}

/** The length of the prefix that all keys of this resource type share, with its last slash; 0 if there is none. */
export function resourcePrefixLength(key: Uint8Array, root = REGISTRY_BYTES): number {
  if (!startsWithBytes(key, root)) return 0;
  const first = segmentEnd(key, root.length);
  if (first === 0) return 0;
  let hasDot = false;
  let isServices = first - root.length === SERVICES.length;
  for (let at = root.length; at < first; at++) {
    hasDot ||= key[at] === DOT;
    isServices &&= key[at] === SERVICES[at - root.length];
  }
  return hasDot || isServices ? segmentEnd(key, first) : first;
}

/** The same for the type and namespace, given the result of resourcePrefixLength; 0 for a cluster-scoped object. */
export function namespacePrefixLength(key: Uint8Array, resourceLength: number): number {
  return resourceLength === 0 ? 0 : segmentEnd(key, resourceLength);
}

/** The resource's name for a prefix that resourcePrefixLength found. */
export function resourceName(prefix: Uint8Array, root = REGISTRY_BYTES): string {
  const path = textOf(prefix.subarray(root.length, -1));
  const [first = '', second] = path.split('/');
  return IRREGULAR.get(path) ?? (second === undefined ? first : `${second}.${first}`);
}

/** The position after the slash that ends the segment at `start`; 0 if the segment is empty or is the last one. */
function segmentEnd(key: Uint8Array, start: number): number {
  const slash = key.indexOf(SLASH, start);
  return slash > start ? slash + 1 : 0;
}

/** Decodes UTF-8, or else Latin-1, so that any bytes give a string. */
export function textOf(bytes: Uint8Array): string {
  return utf8Decode(bytes) ?? toBinaryString(bytes);
}
