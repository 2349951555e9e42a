/**
 * Assigns a key to a prefix on each of two levels: resource type and namespace under /registry/, and the first two path
 * segments elsewhere. A length of 0 means that the key has no prefix on that level.
 *
 * A prefix depends only on its own bytes. So the prefixes of a level are disjoint, and each holds exactly the keys that
 * start with it, which are adjacent in key order.
 */
import { fromBinaryString, startsWithBytes } from '../base/bytes.ts';
import { namespacePrefixLength, REGISTRY, resourcePrefixLength } from '../kubernetes/key.ts';

/** Bounds an account's memory. Kubernetes' longest prefix, with group, resource and namespace, has 392 bytes. */
const PREFIX_BYTES_MAX = 512;
const REGISTRY_BYTES = fromBinaryString(REGISTRY);
const SLASH = 0x2f;

/** The length of the key's prefix on the level below a prefix of `parentLength` bytes. 0 stands for the whole store. */
export function childPrefixLength(key: Uint8Array, parentLength: number): number {
  const length = parentLength === 0 ? firstLength(key) : namespacePrefixLength(key, parentLength);
  return length > PREFIX_BYTES_MAX ? 0 : length;
}

export function isResourceType(prefix: Uint8Array): boolean {
  return prefix.length > 0 && resourcePrefixLength(prefix) === prefix.length;
}

function firstLength(key: Uint8Array): number {
  return startsWithBytes(key, REGISTRY_BYTES) ? resourcePrefixLength(key) : key.indexOf(SLASH, 1) + 1;
}
