/** The values of the settings that all members must agree on. */
import { createHash } from 'node:crypto';
import { UNLIMITED, type AgreedName } from '#core/base/agreed-names.ts';
import { goDuration } from '#core/base/go-duration.ts';
import type { PrefixLimit } from '#core/usage/quota.ts';
import type { ServerConfig } from './server-config.ts';

/** Equal effects give equal texts, in every release. undefined: the setting does not apply. */
const AGREED: Readonly<Record<AgreedName, (config: ServerConfig) => string | number | boolean | undefined>> = {
  'quota-backend-bytes': ({ quotaBytes }) => (quotaBytes === Infinity ? UNLIMITED : quotaBytes),
  'prefix-quota': ({ prefixQuotas }) => limitsDigest(prefixQuotas.prefixes),
  'tenant-quota': ({ prefixQuotas }) => limitsDigest(prefixQuotas.tenants),
  'resource-type-quota': ({ prefixQuotas: { resourceType: type } }) => (type ? `${type.limit} ${type.unit}` : 'none'),
  'kubernetes-prefix': ({ kubernetesPrefixes }) => digest(kubernetesPrefixes),
  'max-request-bytes': ({ maxRequestBytes }) => maxRequestBytes,
  'max-txn-ops': ({ maxTxnOps }) => maxTxnOps,
  'auto-compaction-retention': ({ autoCompaction: compaction }) =>
    compaction?.mode === 'periodic' ? goDuration(compaction.retentionMs) : (compaction?.retentionRevisions ?? 0),
  'early-compaction': ({ earlyCompaction }) => earlyCompaction,
  'auth-token': ({ auth: { token } }) => (token.kind === 'jwt' ? `jwt ${token.method}` : token.kind),
  'snapshot-role': ({ auth: { snapshotRole } }) => digest(snapshotRole === undefined ? [] : [snapshotRole]),
  'partial-ranges': ({ auth }) => auth.partialRanges,
  'backup-keep': ({ backup }) => backup && (backup.keepMs === Infinity ? UNLIMITED : goDuration(backup.keepMs)),
  'backup-keep-snapshots': ({ backup }) => backup?.keepSnapshots,
};

export function agreedSettings(config: ServerConfig): Record<string, string> {
  const values = Object.entries(AGREED).map(([name, read]) => [name, read(config)] as const);
  return Object.fromEntries(values.flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])));
}

function limitsDigest(limits: readonly PrefixLimit[]): string {
  return digest(limits.map(({ prefix, limit, unit }) => `${prefix}=${limit}${unit}`));
}

/** The metrics need no login, so they name no prefix and no role. */
export function digest(items: readonly string[]): string {
  if (items.length === 0) return 'none';
  return `digest ${createHash('sha256').update(JSON.stringify(items.toSorted())).digest('hex').slice(0, 8)}`;
}
