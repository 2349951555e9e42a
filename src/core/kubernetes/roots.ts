/** Detects an API server's --etcd-prefix from what it has stored. A root is such a prefix with a final slash. */
import { copyBytes, equalBytes, startsWithBytes, toBinaryString } from '../base/bytes.ts';
import { encodingOf } from './encoding.ts';
import { metadataOf, quickMetadataOf, type ObjectMetadata } from './metadata.ts';

/** Common built-in types, which identify a root even if the value is encrypted. `routes` is OpenShift's. */
const NAMESPACED =
  'configmaps|controllerrevisions|cronjobs|daemonsets|deployments|endpointslices|events|ingress|jobs|leases|' +
  'persistentvolumeclaims|pods|replicasets|rolebindings|roles|routes|secrets|serviceaccounts|services/endpoints|' +
  'services/specs|statefulsets';
const CLUSTER_SCOPED =
  'apiextensions\\.k8s\\.io/customresourcedefinitions|apiregistration\\.k8s\\.io/apiservices|clusterrolebindings|' +
  'clusterroles|masterleases|minions|namespaces|persistentvolumes|ranges';
const BUILT_IN = new RegExp(`(?<=/)(?:(?:${NAMESPACED})/[^/]+|${CLUSTER_SCOPED})/[^/]+$`);
/** The start of a path below a root: an API group, or a built-in type. */
const TYPE_PATH = new RegExp(`^(?:[^/]*\\.[^/]*|${NAMESPACED}|${CLUSTER_SCOPED})/`);

/**
 * The root that one stored key indicates, as a view of the key. An encrypted custom resource that is named like a
 * built-in type indicates its group's path; `Roots` discards that. See readObject for the cost.
 */
export function rootOf(key: Uint8Array, value: Uint8Array): Uint8Array | undefined {
  const { type } = encodingOf(value);
  // The size of a frame does not bound the cost of reading it.
  const metadata = type === 'framed' ? quickMetadataOf(value) : metadataOf(value);
  // Any application may write a value of an unknown encoding, so that is no sign of an API server.
  if (metadata === undefined && type !== 'encrypted' && type !== 'framed') return undefined;
  const path = toBinaryString(key);
  const length = metadata === undefined ? path.search(BUILT_IN) : readableRootLength(path, metadata);
  return path.startsWith('/') && length > 0 ? key.subarray(0, length) : undefined;
}

function readableRootLength(path: string, { apiVersion, kind, name, namespace }: ObjectMetadata): number {
  const segments = path.split('/');
  const without = (count: number): number => path.length - segments.slice(-count).join('/').length;
  const [group = ''] = apiVersion.split('/');
  const groupAt = [4, 3].find((count) => group.includes('.') && segments.at(-count) === group);
  if (groupAt !== undefined) return without(groupAt);
  const count = namespace === '' ? 2 : 3;
  // A resource's name is the plural of its kind, which may change the last letter.
  const isOwnType = kind.length > 1 && segments.at(-count)?.startsWith(kind.toLowerCase().slice(0, -1)) === true;
  const hasOwnPath = isOwnType && segments.at(-1) === name;
  // The path of Endpoints has two segments.
  return hasOwnPath && kind !== 'Endpoints' ? without(count) : path.search(BUILT_IN);
}

/** The roots of one store. They may nest, as /registry/ and /registry/tenant/ do. */
export class Roots {
  /** A root whatever the keys indicate. */
  readonly given: Uint8Array;
  /** The longest first. */
  #all: readonly Uint8Array[];

  constructor(given: Uint8Array) {
    this.given = given;
    this.#all = [given];
  }

  /** A new array after each change. */
  get all(): readonly Uint8Array[] {
    return this.#all;
  }

  /** The innermost root that contains the key. */
  of(key: Uint8Array): Uint8Array | undefined {
    return this.#all.find((root) => startsWithBytes(key, root));
  }

  /** Adds the root that a stored key indicates. Returns whether it indicates one. */
  learn({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }): boolean {
    const root = rootOf(key, value);
    if (root === undefined) return false;
    if (this.#all.some((known) => equalBytes(known, root) || isTypeOf(known, root))) return true;
    const kept = this.#all.filter((known) => known === this.given || !isTypeOf(root, known));
    this.#all = [...kept, copyBytes(root)].sort((a, b) => b.length - a.length);
    return true;
  }
}

function isTypeOf(root: Uint8Array, prefix: Uint8Array): boolean {
  return (
    root.length > 1 && startsWithBytes(prefix, root) && TYPE_PATH.test(toBinaryString(prefix.subarray(root.length)))
  );
}
