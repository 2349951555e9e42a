/**
 * Assigns a key to a prefix on each of two levels: resource type and namespace under a Kubernetes root, tenant and
 * resource type under a parent of tenants, and the first two path segments elsewhere.
 * A length of 0 means that the key has no prefix on that level.
 *
 * A prefix depends only on its own bytes. So the prefixes of a level are disjoint, and each holds exactly the keys that
 * start with it, which are adjacent in key order.
 */
import { EMPTY, equalBytes, startsWithBytes } from '../base/bytes.ts';
import { keyOfText } from '../base/key-text.ts';
import { namespacePrefixLength, REGISTRY, resourceName, resourcePrefixLength } from '../kubernetes/key.ts';
import { tenantLength } from './tenants.ts';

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
  /** The prefixes whose children are tenants, the longest first. Those within a root do not affect the grouping. */
  readonly tenantParents: readonly Uint8Array[];
  /** The first level lies below each of these. */
  readonly #divided: readonly Uint8Array[];

  constructor(
    roots: readonly Uint8Array[] = [rootOfPrefix(REGISTRY)],
    scope = EMPTY,
    tenantParents: readonly Uint8Array[] = [],
  ) {
    const longestFirst = (a: Uint8Array, b: Uint8Array): number => b.length - a.length;
    this.roots = roots.toSorted(longestFirst);
    this.scope = scope;
    this.tenantParents = tenantParents.filter((parent) => this.#rootOf(parent) === undefined).sort(longestFirst);
    this.#divided = [...this.roots, ...this.tenantParents];
  }

  /** The length of the key's prefix on the level below a prefix of `parentLength` bytes. 0 stands for the whole scope. */
  childPrefixLength(key: Uint8Array, parentLength: number): number {
    const length = parentLength === 0 ? this.#firstLength(key) : this.#secondLength(key, parentLength);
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
    const root = this.#rootOf(prefix) ?? this.tenantOf(prefix);
    const isType = root !== undefined && resourcePrefixLength(prefix, root) === prefix.length;
    return isType ? resourceName(prefix, root) : undefined;
  }

  /** The prefix of the innermost tenant that holds the key. Undefined within a root. */
  tenantOf(key: Uint8Array): Uint8Array | undefined {
    for (const parent of this.tenantParents) {
      const length = tenantLength(key, parent);
      if (length > 0) return this.#rootOf(key) === undefined ? key.subarray(0, length) : undefined;
    }
    return undefined;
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

  #secondLength(key: Uint8Array, firstLength: number): number {
    const tenant = this.tenantOf(key);
    return tenant?.length === firstLength ? resourcePrefixLength(key, tenant) : namespacePrefixLength(key, firstLength);
  }

  /** Such a prefix would overlap the resource types of that root, or the tenants of that parent. */
  #enclosesRoot(key: Uint8Array, length: number): boolean {
    for (const root of this.#divided) {
      if (root[length - 1] === SLASH && startsWithBytes(root, key.subarray(0, length))) return true;
    }
    return false;
  }
}
