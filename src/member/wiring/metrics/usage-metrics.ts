/** Metrics per prefix. The prefixes come from keys, so their number is bounded, and so is how often they change. */
import { keyText } from '#core/base/key-text.ts';
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import type { PrefixQuotas } from '#server/usage/prefix-quotas.ts';
import type { UsageMonitor } from '#server/usage/usage-monitor.ts';
import { outermost, type Account } from '#core/usage/account.ts';
import { figuresOf } from '#core/usage/build-report.ts';
import { tenantQuotas, usedShare } from '#core/usage/quota.ts';

const LABELS_MAX = 100;
/** Once LABELS_MAX prefixes have a label, another one needs this size and twice that of the smallest, which it replaces. */
const REPLACING_BYTES_MIN = 1024 ** 2;
/** Not a prefix, because every prefix ends with a slash. */
const OTHER = 'other';

type Rejections = Pick<PrefixQuotas, 'rejections' | 'shortageRejections'>;

export interface UsageMetricsDeps {
  readonly usage: Pick<UsageMonitor, 'ledger' | 'quotas' | 'quotaUsage'>;
  readonly quotas: Rejections | undefined;
  /** Whether each tenant is named. */
  readonly namesTenants: boolean;
  /** Whether a reader of /metrics may be unable to read keys. Only configured prefixes and resource types are named then. */
  readonly areKeysProtected: () => boolean;
}

export function collectUsageMetrics(registry: MetricRegistry, deps: UsageMetricsDeps): void {
  const { usage, quotas, namesTenants, areKeysProtected } = deps;
  const label = ['prefix'];
  const keys = registry.gauges('quorate_prefix_keys', 'Live keys under a prefix.', label);
  const live = registry.gauges('quorate_prefix_live_bytes', 'Bytes of the live keys and values under a prefix.', label);
  const history = registry.gauges('quorate_prefix_history_bytes', 'Bytes of replaced versions under a prefix.', label);
  const writes = registry.counters('quorate_prefix_writes_total', 'Puts and deleted keys under a prefix.', label);
  const written = registry.counters('quorate_prefix_written_bytes_total', 'Bytes written under a prefix.', label);
  const labelled = new Set<Account>();
  registry.onExpose(() => {
    for (const family of [keys, live, history, writes, written]) family.clear();
    const { root, grouping } = usage.ledger.tree;
    // Sizes that rise because they are being counted would look like growth.
    if (!root.isComplete) return;
    const mayBeNamed = ({ prefix, isComplete }: Account): boolean =>
      isComplete &&
      (grouping.isResourceType(prefix) || (!areKeysProtected() && grouping.tenantOf(prefix) === undefined));
    updateLabelled(labelled, [...(root.children?.values() ?? [])].filter(mayBeNamed));
    const showSizes = (name: string, sizes: Pick<Account, 'keys' | 'liveBytes' | 'historyBytes'>): void => {
      keys.with(name).set(sizes.keys);
      live.with(name).set(sizes.liveBytes);
      history.with(name).set(sizes.historyBytes);
    };
    const { pinned, tenants } = usage.ledger;
    const ofTenants = tenants.flatMap((each) => [each.total, ...(namesTenants ? each.accounts() : [])]);
    const complete = [...labelled, ...ofTenants, ...pinned].filter(({ isComplete }) => isComplete);
    // A prefix may have several accounts. The last one is never dropped, so its counters do not reset.
    const named = new Map(complete.map((account) => [keyText(account.prefix), account]));
    for (const [name, account] of named) {
      showSizes(name, account);
      writes.with(name).inc(account.writes.total);
      written.with(name).inc(account.writtenBytes.total);
    }
    showSizes(OTHER, figuresOf(root, outermost([...named.values()]), undefined));
  });
  registry
    .gauge('quorate_prefix_counting', 'Whether the first count of the keys per prefix is still running.')
    .collect(() => (usage.ledger.tree.root.isComplete ? 0 : 1));
  if (quotas !== undefined) collectQuotas(registry, deps, quotas);
}

function updateLabelled(labelled: Set<Account>, candidates: readonly Account[]): void {
  const present = new Set(candidates);
  for (const account of labelled) if (!present.has(account)) labelled.delete(account);
  const smallestFirst = [...labelled].sort((a, b) => a.storedBytes - b.storedBytes);
  const newcomers = candidates.filter((account) => !labelled.has(account));
  for (const account of newcomers.sort((a, b) => b.storedBytes - a.storedBytes)) {
    if (labelled.size >= LABELS_MAX) {
      const smallest = smallestFirst.shift();
      if (smallest === undefined || account.storedBytes < Math.max(REPLACING_BYTES_MIN, 2 * smallest.storedBytes))
        return;
      labelled.delete(smallest);
    }
    labelled.add(account);
  }
}

function collectQuotas(registry: MetricRegistry, { usage, namesTenants }: UsageMetricsDeps, quotas: Rejections): void {
  registry
    .counter('quorate_prefix_quota_rejections_total', 'Requests that a prefix quota rejected.')
    .collect(() => quotas.rejections);
  registry
    .counter('quorate_prefix_shortage_rejections_total', 'Puts rejected because their prefix nearly fills the store.')
    .collect(() => quotas.shortageRejections);
  const counts = registry.gauges('quorate_prefix_tenants', 'Tenants under the prefix of a tenant quota.', ['prefix']);
  const ratios = registry.gauges('quorate_prefix_quota_used_ratio', "The used share of a prefix's quota.", ['prefix']);
  registry.onExpose(() => {
    ratios.clear();
    for (const { total, size } of usage.ledger.tenants) counts.with(keyText(total.prefix)).set(size);
    const ofTenants = tenantQuotas(usage.quotas, usage.ledger).map((quota) => ({
      ...quota,
      prefix: namesTenants ? keyText(quota.prefix) : `${keyText(quota.parent)}*`,
    }));
    for (const quota of [...usage.quotaUsage(), ...ofTenants]) {
      // A label may have several limits. The one that is nearest counts.
      const cell = ratios.with(quota.prefix);
      cell.set(Math.max(cell.read(), usedShare(quota)));
    }
  });
}
