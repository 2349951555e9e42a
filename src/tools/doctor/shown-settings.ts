/** What a member's metrics show of the settings that must agree. etcd members and the previous release show only some. */
import { safeText } from '#core/base/key-text.ts';
import { total } from '#core/base/metrics-text.ts';
import { AGREED_NAMES, UNLIMITED } from '#core/base/agreed-names.ts';
import { isQuorate, type Scrape } from './facts.ts';

/** Besides AGREED_NAMES, `backup-to` is `set` or `unset`, and `backup-key-file` is the key's ID or `plain`. */
export type ShownSettings = Readonly<Record<string, string | undefined>>;

export function shownSettings(scrape: Scrape): ShownSettings {
  const { metrics } = scrape;
  const shown: Record<string, string> = {};
  const quota = total(metrics, 'etcd_server_quota_backend_bytes');
  if (quota !== undefined) shown['quota-backend-bytes'] = quota > 0 ? String(quota) : UNLIMITED;
  if (isQuorate(scrape)) shown['backup-to'] = metrics.has('quorate_backup_is_writer') ? 'set' : 'unset';
  const key = metrics.get('quorate_backup_info')?.[0]?.labels['key'];
  if (key !== undefined) shown['backup-key-file'] = safeText(key);
  for (const { labels } of metrics.get('quorate_setting_info') ?? []) {
    const { name = '', value = '' } = labels;
    if (AGREED_NAMES.some((agreed) => agreed === name)) shown[name] = safeText(value);
  }
  return shown;
}

/** See fileDigest(). */
export function shownFileDigest({ metrics }: Scrape): string | undefined {
  return metrics.get('quorate_setting_info')?.find(({ labels }) => labels['name'] === 'config-file')?.labels['value'];
}
