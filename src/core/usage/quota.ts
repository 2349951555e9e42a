/** Limits on the live keys under a prefix. */
import { equalBytes, startsWithBytes } from '../base/bytes.ts';
import { keyText } from '../base/key-text.ts';
import type { Account } from './account.ts';
import type { Ledger } from './ledger.ts';
import type { Tenants } from './tenants.ts';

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
  /** Each applies to every child of its prefix. A ledger's tenant parents must be these prefixes, in this order. */
  readonly tenants: readonly PrefixLimit[];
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
  for (const [at, limit] of settings.tenants.entries()) {
    const tenants = ledger.tenants[at] as Tenants;
    const account = tenants.accountOf(key);
    const used = account === undefined ? 0 : usedOf(account, limit);
    if (used < limit.limit) continue;
    const prefix = tenants.prefixOf(key);
    if (prefix.length > 0 && !isReplaced(settings, ledger, prefix, limit))
      return { ...limit, prefix, used, isComplete: account?.isComplete ?? true };
  }
  const { resourceType: limit } = settings;
  const account = limit && ledger.tree.child(ledger.tree.root, key);
  if (limit === undefined || account === undefined) return undefined;
  return usedOf(account, limit) >= limit.limit && ledger.tree.grouping.isResourceType(account.prefix)
    ? quotaOf(account, limit)
    : undefined;
}

/** The tenants among which `key` would begin a new one that gets no account. */
export function closedTenants({ tenants }: Ledger, key: Uint8Array): Tenants | undefined {
  return tenants.find((each) => {
    const prefix = each.prefixOf(key);
    return prefix.length > 0 && !each.admits(prefix) && each.accountOf(key) === undefined;
  });
}

export interface Limited {
  readonly account: Account;
  readonly limit: Limit;
}

/** Every limit with the account that it applies to. */
export function limitedPrefixes(settings: QuotaSettings, ledger: Ledger): Limited[] {
  const types = [...(ledger.tree.root.children?.values() ?? [])];
  return limitedAmong(settings, ledger, (tenants) => [...tenants.accounts()], types);
}

/** The tenants without an account share that of their parent. */
export function limitsCovering(settings: QuotaSettings, ledger: Ledger, key: Uint8Array): Limited[] {
  const type = ledger.tree.child(ledger.tree.root, key);
  const tenant = (tenants: Tenants): Account[] =>
    tenants.prefixOf(key).length === 0 ? [] : [tenants.accountOf(key) ?? tenants.total];
  return limitedAmong(settings, ledger, tenant, type === undefined ? [] : [type]).filter(({ account }) =>
    startsWithBytes(key, account.prefix),
  );
}

function limitedAmong(
  settings: QuotaSettings,
  ledger: Ledger,
  chosen: (tenants: Tenants) => Account[],
  firstLevel: readonly Account[],
): Limited[] {
  const { prefixes, tenants, resourceType } = settings;
  const types = firstLevel.filter(({ prefix }) => ledger.tree.grouping.isResourceType(prefix));
  return [
    ...prefixes.map((limit, at) => ({ account: ledger.pinned[at] as Account, limit })),
    ...tenants.flatMap((limit, at) =>
      chosen(ledger.tenants[at] as Tenants)
        .filter(({ prefix }) => !isReplaced(settings, ledger, prefix, limit))
        .map((account) => ({ account, limit })),
    ),
    ...(resourceType === undefined ? [] : types.map((account) => ({ account, limit: resourceType }))),
  ];
}

/** Whether the tenant has its own limit in this unit, which may be higher than the common one. */
function isReplaced({ prefixes }: QuotaSettings, ledger: Ledger, tenant: Uint8Array, { unit }: Limit): boolean {
  return ledger.pinned.some(({ prefix }, at) => prefixes[at]?.unit === unit && equalBytes(prefix, tenant));
}

export interface TenantQuota extends Quota {
  readonly parent: Uint8Array;
}

export function tenantQuotas(settings: QuotaSettings, ledger: Ledger): TenantQuota[] {
  return settings.tenants.flatMap((limit, at) => {
    const tenants = ledger.tenants[at] as Tenants;
    return [...tenants.accounts()]
      .filter(({ prefix }) => !isReplaced(settings, ledger, prefix, limit))
      .map((account) => ({ ...quotaOf(account, limit), parent: tenants.total.prefix }));
  });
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
export function idleQuotas(settings: QuotaSettings, ledger: Ledger, scope: Uint8Array): string[] {
  const { prefixes, resourceType } = settings;
  const idle = prefixes.flatMap(({ limit }, at) => {
    const { prefix, keys, isComplete } = ledger.pinned[at] as Account;
    // A limit of 0 is meant to keep its prefix empty.
    const isIdle = limit > 0 && isComplete && keys === 0 && startsWithBytes(prefix, scope);
    return isIdle ? [`--prefix-quota for ${keyText(prefix)} covers no key: check the prefix`] : [];
  });
  for (const { total, size } of ledger.tenants) {
    if (total.isComplete && size === 0 && startsWithBytes(total.prefix, scope))
      idle.push(`--tenant-quota for ${keyText(total.prefix)} covers no tenant: check the prefix`);
  }
  const { root, grouping } = ledger.tree;
  if (resourceType === undefined || scope.length > 0) return idle;
  const accounts = [...(root.children?.values() ?? [])];
  if (!root.isComplete || accounts.some(({ prefix, keys }) => keys > 0 && grouping.isResourceType(prefix))) return idle;
  const advice = "set --kubernetes-prefix to the API server's --etcd-prefix";
  return [...idle, `${resourceType.source} covers no key under ${grouping.roots.map(keyText).join(', ')}: ${advice}`];
}

export function usedShare({ used, limit }: Pick<Quota, 'used' | 'limit'>): number {
  return limit === 0 ? 1 : used / limit;
}

function usedOf(account: Account, { unit }: Limit): number {
  return unit === 'keys' ? account.keys : account.liveBytes;
}

function quotaOf(account: Account, limit: Limit): Quota {
  return { ...limit, prefix: account.prefix, used: usedOf(account, limit), isComplete: account.isComplete };
}
