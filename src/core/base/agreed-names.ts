/**
 * The settings that all members must agree on, because otherwise the cluster's behaviour depends on which member leads
 * or gets a request. Members export them as metrics, so no value may be secret.
 */
export const AGREED_NAMES = [
  'quota-backend-bytes',
  'prefix-quota',
  'tenant-quota',
  'resource-type-quota',
  'kubernetes-prefix',
  'max-request-bytes',
  'max-txn-ops',
  'auto-compaction-retention',
  'early-compaction',
  'auth-token',
  'snapshot-role',
  'partial-ranges',
  'backup-keep',
  'backup-keep-snapshots',
] as const;
export type AgreedName = (typeof AGREED_NAMES)[number];

/** The value of a limit that is turned off. */
export const UNLIMITED = 'unlimited';
