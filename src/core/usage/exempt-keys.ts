/**
 * The keys that kube-apiserver must create at each start. They pass a full quota, because a tenant needs its API server
 * to delete anything. In a shortage of space, it also needs its Leases, and the updates that are part of a deletion.
 */
import { concatBytes, fromBinaryString, startsWithBytes } from '../base/bytes.ts';
import { keyOfText } from '../base/key-text.ts';
import { quickMetadataOf } from '../kubernetes/metadata.ts';
import { rootOfPrefix, type Grouping } from './grouping.ts';
import type { PrefixLimit } from './quota.ts';

/** The addresses behind the Service `kubernetes`, and the API servers' identity Leases. */
const PATHS = ['masterleases/', 'leases/kube-system/apiserver-'].map(fromBinaryString);
const LEASE_PATHS = ['masterleases/', 'leases/'].map(fromBinaryString);
const BYTES_MAX = 4096;

/** Per path and root. The identity Lease of a replaced API server stays for an hour. */
export const EXEMPT_KEYS_MAX = 64;

/** Each has its own reserve, so that a mass deletion cannot end the controllers' leadership. */
export type ReserveKind = 'lease' | 'deletion';

export class ExemptKeys {
  readonly #grouping: Grouping;
  readonly #roots: readonly Uint8Array[];
  /** The prefixes that a limit of 0 keeps empty. */
  readonly #closed: readonly Uint8Array[];

  /** Clients cannot add roots, except for a bounded number of tenants. Otherwise the exempt keys would be unbounded. */
  constructor(grouping: Grouping, quotas: readonly Pick<PrefixLimit, 'prefix' | 'limit'>[]) {
    const { roots } = grouping;
    this.#grouping = grouping;
    // A quota below a root is on a resource type or a namespace, whose users choose the names.
    const tenants = quotas
      .map(({ prefix }) => rootOfPrefix(prefix))
      .filter((tenant) => !roots.some((root) => startsWithBytes(tenant, root)));
    this.#closed = quotas.filter(({ limit }) => limit === 0).map(({ prefix }) => keyOfText(prefix));
    this.#roots = [...roots, ...tenants];
  }

  /** The prefix under which this key counts against EXEMPT_KEYS_MAX; undefined if it is not exempt. */
  prefixOf(key: Uint8Array, value: Uint8Array): Uint8Array | undefined {
    return this.#closed.some((prefix) => startsWithBytes(key, prefix)) ? undefined : this.#pathOf(key, value, PATHS);
  }

  /** The reserve from which this put may take in a shortage, if any. An encrypted value shows no deletion. */
  reserveOf(key: Uint8Array, value: Uint8Array, isUpdate: boolean): ReserveKind | undefined {
    if (this.#pathOf(key, value, LEASE_PATHS) !== undefined) return 'lease';
    return isUpdate && quickMetadataOf(value)?.deletionSeconds !== undefined ? 'deletion' : undefined;
  }

  #pathOf(key: Uint8Array, value: Uint8Array, paths: readonly Uint8Array[]): Uint8Array | undefined {
    if (key.length + value.length > BYTES_MAX) return undefined;
    const tenant = this.#grouping.tenantOf(key);
    return [...this.#roots, ...(tenant === undefined ? [] : [tenant])]
      .filter((root) => startsWithBytes(key, root))
      .flatMap((root) => paths.map((path) => concatBytes(root, path)))
      .find((prefix) => startsWithBytes(key, prefix));
  }
}
