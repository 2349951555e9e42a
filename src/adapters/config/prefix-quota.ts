/** --prefix-quota, --tenant-quota, --resource-type-quota and --kubernetes-prefix. */
import type { Limit, PrefixLimit, QuotaSettings } from '#core/usage/quota.ts';
import { invalidValue } from './config-error.ts';
import type { OptionValues } from './option-values.ts';

/** As in Kubernetes' quantities. The B may be left out after a multiplier. */
const MULTIPLIERS: ReadonlyMap<string, number> = new Map([
  ['', 1],
  ...['k', 'm', 'g', 't'].flatMap((name, at): [string, number][] => [
    [name, 1000 ** (at + 1)],
    [`${name}i`, 1024 ** (at + 1)],
  ]),
]);
const PREFIX_QUOTA = /^(.+)=(?:(\d+) ?keys?|(\d+(?:\.\d+)?) ?(?:([kmgt]i?)b?|b))$/is;
const INNER_LIMIT = /=[\d.]+ ?(?:keys?|[kmgt]i?b?|b)[\s,;]/i;

/** `quotaBytes` is the store's quota. Throws ConfigError. */
export function readQuotaSettings(values: OptionValues, quotaBytes: number): QuotaSettings {
  return {
    prefixes: values.get('prefix-quota').map((given) => prefixLimit('prefix-quota', given)),
    tenants: values.get('tenant-quota').map(tenantLimit),
    resourceType: resourceTypeLimit(values.get('resource-type-quota'), quotaBytes),
  };
}

/** Throws ConfigError. */
export function readKubernetesPrefixes(values: OptionValues): string[] {
  const prefixes = [...values.get('kubernetes-prefix')];
  if (prefixes.length > 0 && !prefixes.includes('')) return prefixes;
  throw invalidValue(
    'flag --kubernetes-prefix',
    prefixes.join(),
    "it must be an API server's --etcd-prefix, as /registry",
  );
}

function tenantLimit(given: string): PrefixLimit {
  const limit = prefixLimit('tenant-quota', given);
  if (limit.prefix.endsWith('/') && !limit.prefix.endsWith('*/')) return limit;
  const problem = 'its prefix must be the parent of the tenants and end with a slash, as /tenants/=1GiB';
  throw invalidValue('flag --tenant-quota', given, problem);
}

function prefixLimit(flag: 'prefix-quota' | 'tenant-quota', given: string): PrefixLimit {
  const text = given.trim();
  const [, prefix, keys, amount, multiplier = ''] = PREFIX_QUOTA.exec(text) ?? [];
  if (prefix === undefined) {
    const problem = 'it must be a prefix and a limit with its unit, as /registry/events/=1GiB or /jobs/=50000keys';
    throw invalidValue(`flag --${flag}`, given, problem);
  }
  // Either mistake would give a prefix that matches no key, and so no quota.
  if (/\s$/.test(prefix)) throw invalidValue(`flag --${flag}`, given, 'remove the space before the =');
  if (INNER_LIMIT.test(prefix)) {
    const problem = 'it holds several quotas: separate them with commas, or in a YAML list give each its own entry';
    throw invalidValue(`flag --${flag}`, given, problem);
  }
  const common = { prefix, source: `--${flag} ${text.slice(prefix.length + 1)}` };
  if (keys !== undefined) return { ...common, unit: 'keys', limit: Number(keys) };
  const limit = Math.round(Number(amount) * (MULTIPLIERS.get(multiplier.toLowerCase()) as number));
  return { ...common, unit: 'bytes', limit };
}

function resourceTypeLimit(text: string, quotaBytes: number): Limit | undefined {
  if (text === '') return undefined;
  const invalid = (problem: string): Error => invalidValue('flag --resource-type-quota', text, problem);
  const percent = Number(/^(\d+(?:\.\d+)?)%$/.exec(text)?.[1]);
  // From 1% on, a type at its limit is always among the largest prefixes, which the ledger keeps.
  if (!(percent >= 1 && percent <= 100)) throw invalid('it must be a share from 1% to 100%, as 25%');
  if (!Number.isFinite(quotaBytes)) throw invalid('it is a share of --quota-backend-bytes, which is turned off');
  return { unit: 'bytes', limit: Math.floor((quotaBytes * percent) / 100), source: `--resource-type-quota ${text}` };
}
