/**
 * The keys that kube-apiserver must create at each start. They pass a full quota, because a tenant needs its API server
 * to delete anything.
 */
import { concatBytes, fromBinaryString, startsWithBytes } from '../base/bytes.ts';
import { keyOfText } from '../base/key-text.ts';
import { rootOfPrefix } from './grouping.ts';
import type { PrefixLimit } from './quota.ts';

/** The addresses behind the Service `kubernetes`, and the API servers' identity Leases. */
const PATHS = ['masterleases/', 'leases/kube-system/apiserver-'].map(fromBinaryString);
const BYTES_MAX = 4096;

/** Per path and root. The identity Lease of a replaced API server stays for an hour. */
export const EXEMPT_KEYS_MAX = 64;

export class ExemptKeys {
  readonly #prefixes: readonly Uint8Array[];
  /** The prefixes that a limit of 0 keeps empty. */
  readonly #closed: readonly Uint8Array[];

  /** The roots must come from the configuration. If clients could add roots, the exempt keys would be unbounded. */
  constructor(roots: readonly Uint8Array[], quotas: readonly Pick<PrefixLimit, 'prefix' | 'limit'>[]) {
    // A quota below a root is on a resource type or a namespace, whose users choose the names.
    const tenants = quotas
      .map(({ prefix }) => rootOfPrefix(prefix))
      .filter((tenant) => !roots.some((root) => startsWithBytes(tenant, root)));
    this.#closed = quotas.filter(({ limit }) => limit === 0).map(({ prefix }) => keyOfText(prefix));
    this.#prefixes = [...roots, ...tenants].flatMap((root) => PATHS.map((path) => concatBytes(root, path)));
  }

  /** The prefix under which this key counts against EXEMPT_KEYS_MAX; undefined if it is not exempt. */
  prefixOf(key: Uint8Array, value: Uint8Array): Uint8Array | undefined {
    if (key.length + value.length > BYTES_MAX) return undefined;
    if (this.#closed.some((prefix) => startsWithBytes(key, prefix))) return undefined;
    return this.#prefixes.find((prefix) => startsWithBytes(key, prefix));
  }
}
