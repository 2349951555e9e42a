/**
 * Assigns a key to a prefix on each of two levels: resource type and namespace under a Kubernetes root, and the first
 * two path segments elsewhere. A length of 0 means that the key has no prefix on that level.
 *
 * A prefix depends only on its own bytes. So the prefixes of a level are disjoint, and each holds exactly the keys that
 * start with it, which are adjacent in key order.
 */
import { EMPTY, equalBytes, startsWithBytes } from '../base/bytes.ts';
import { keyOfText } from '../base/key-text.ts';
import { namespacePrefixLength, REGISTRY, resourceName, resourcePrefixLength } from '../kubernetes/key.ts';

/** Bounds an account's memory. Under /registry/, the longest prefix with group, resource and namespace has 392 bytes. */
const PREFIX_BYTES_MAX = 512;
const SLASH = 0x2f;

/** The root under which an API server with this --etcd-prefix stores its keys. It adds both slashes if they are missing. */
export function rootOfPrefix(etcdPrefix: string): Uint8Array {
  return keyOfText(`/${etcdPrefix}/`.replaceAll(/\/+/g, '/'));
}

export class Grouping {
  /** The longest first, so that the innermost of nested roots applies. */
  readonly roots: readonly Uint8Array[];
  /** Only keys that start with it are grouped, and the first level is at least as deep as its last segment. */
  readonly scope: Uint8Array;

  constructor(roots: readonly Uint8Array[] = [rootOfPrefix(REGISTRY)], scope = EMPTY) {
    this.roots = roots.toSorted((a, b) => b.length - a.length);
    this.scope = scope;
  }

  /** The length of the key's prefix on the level below a prefix of `parentLength` bytes. 0 stands for the whole scope. */
  childPrefixLength(key: Uint8Array, parentLength: number): number {
    const length = parentLength === 0 ? this.#firstLength(key) : namespacePrefixLength(key, parentLength);
    return length > PREFIX_BYTES_MAX + this.scope.length ? 0 : length;
  }

  hasRoot(root: Uint8Array): boolean {
    return this.roots.some((own) => equalBytes(own, root));
  }

  isResourceType(prefix: Uint8Array): boolean {
    const root = this.#rootOf(prefix);
    return root !== undefined && resourcePrefixLength(prefix, root) === prefix.length;
  }

  /** Undefined if the prefix is not that of a resource type. */
  resourceName(prefix: Uint8Array): string | undefined {
    return this.isResourceType(prefix) ? resourceName(prefix, this.#rootOf(prefix)) : undefined;
  }

  #rootOf(key: Uint8Array): Uint8Array | undefined {
    for (const root of this.roots) if (startsWithBytes(key, root)) return root;
    return undefined;
  }

  #firstLength(key: Uint8Array): number {
    const root = this.#rootOf(key);
    let length = root === undefined ? key.indexOf(SLASH, 1) + 1 : resourcePrefixLength(key, root);
    while (length > 0 && (length < this.scope.length || this.#enclosesRoot(key, length))) {
      length = key.indexOf(SLASH, length) + 1;
    }
    return length;
  }

  /** Such a prefix would overlap the resource types of that root. */
  #enclosesRoot(key: Uint8Array, length: number): boolean {
    for (const root of this.roots) {
      if (root[length - 1] === SLASH && startsWithBytes(root, key.subarray(0, length))) return true;
    }
    return false;
  }
}
