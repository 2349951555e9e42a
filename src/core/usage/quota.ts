/** Limits on the live keys under a prefix. */
import { startsWithBytes } from '../base/bytes.ts';
import { keyText } from '../base/key-text.ts';
import type { Account } from './account.ts';
import type { Ledger } from './ledger.ts';

export interface Limit {
  readonly unit: 'bytes' | 'keys';
  readonly limit: number;
  /** The setting that it comes from, for messages. */
  readonly source: string;
}

export interface PrefixLimit extends Limit {
  /** In the notation of keyText(). */
  readonly prefix: string;
}

export interface QuotaSettings {
  /** A ledger's pinned accounts must be those of these prefixes, in this order. */
  readonly prefixes: readonly PrefixLimit[];
  /** Applies to each Kubernetes resource type. */
  readonly resourceType: Limit | undefined;
}

export interface Quota extends Limit {
  readonly prefix: Uint8Array;
  /** A lower bound unless `isComplete`, so a quota never rejects a key too early. */
  readonly used: number;
  readonly isComplete: boolean;
}

/** A quota that covers `key` and has reached its limit. */
export function exhaustedQuota(settings: QuotaSettings, ledger: Ledger, key: Uint8Array): Quota | undefined {
  for (const [at, limit] of settings.prefixes.entries()) {
    const account = ledger.pinned[at] as Account;
    if (usedOf(account, limit) >= limit.limit && startsWithBytes(key, account.prefix)) return quotaOf(account, limit);
  }
  const { resourceType: limit } = settings;
  const account = limit && ledger.tree.child(ledger.tree.root, key);
  if (limit === undefined || account === undefined) return undefined;
  return usedOf(account, limit) >= limit.limit && ledger.tree.grouping.isResourceType(account.prefix)
    ? quotaOf(account, limit)
    : undefined;
}

/** The quotas of the configured prefixes, and those of the resource types that have used half of theirs. */
export function notableQuotas({ prefixes, resourceType }: QuotaSettings, ledger: Ledger): Quota[] {
  const quotas = prefixes.map((limit, at) => quotaOf(ledger.pinned[at] as Account, limit));
  if (resourceType === undefined) return quotas;
  for (const account of ledger.tree.root.children?.values() ?? []) {
    const isNotable =
      usedOf(account, resourceType) >= resourceType.limit / 2 && ledger.tree.grouping.isResourceType(account.prefix);
    if (isNotable) quotas.push(quotaOf(account, resourceType));
  }
  return quotas;
}

/** Describes each quota within `scope` that covers no key, which usually means that its prefix is wrong. */
export function idleQuotas({ prefixes, resourceType }: QuotaSettings, ledger: Ledger, scope: Uint8Array): string[] {
  const idle = prefixes.flatMap(({ limit }, at) => {
    const { prefix, keys, isComplete } = ledger.pinned[at] as Account;
    // A limit of 0 is meant to keep its prefix empty.
    const isIdle = limit > 0 && isComplete && keys === 0 && startsWithBytes(prefix, scope);
    return isIdle ? [`--prefix-quota for ${keyText(prefix)} covers no key: check the prefix`] : [];
  });
  const { root, grouping } = ledger.tree;
  if (resourceType === undefined || scope.length > 0) return idle;
  const accounts = [...(root.children?.values() ?? [])];
  if (!root.isComplete || accounts.some(({ prefix, keys }) => keys > 0 && grouping.isResourceType(prefix))) return idle;
  const advice = "set --kubernetes-prefix to the API server's --etcd-prefix";
  return [...idle, `${resourceType.source} covers no key under ${grouping.roots.map(keyText).join(', ')}: ${advice}`];
}

function usedOf(account: Account, { unit }: Limit): number {
  return unit === 'keys' ? account.keys : account.liveBytes;
}

function quotaOf(account: Account, limit: Limit): Quota {
  return { ...limit, prefix: account.prefix, used: usedOf(account, limit), isComplete: account.isComplete };
}
