/** Warns if the cluster would refuse a plan's writes for lack of space. */
import { startsWithBytes } from '#core/base/bytes.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { keyOfText, keyText, safeText } from '#core/base/key-text.ts';
import { AlarmType } from '#core/gen/rpc.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import { ifPermitted } from '../../undo/history.ts';
import type { Step } from '../../undo/step.ts';
import type { LiveCluster } from './live-cluster.ts';

const NO_SPACE =
  'the NOSPACE alarm is active, so the cluster refuses these writes. A compaction would discard the live history: ' +
  'first save a snapshot, which undo reads with --from, then free space or raise the quota, and disarm the alarm';

/** `prefix`: the part of the store that the user is known to be allowed to read. */
export async function capacityWarnings(
  cluster: LiveCluster,
  steps: readonly Step[],
  prefix: Uint8Array,
): Promise<string[]> {
  const writes = steps.filter(({ action }) => action !== 'remove');
  if (writes.length === 0) return [];
  const freed = steps.slice(
    0,
    steps.findIndex(({ action }) => action !== 'remove'),
  );
  const alarms = async (): Promise<string[]> =>
    (await cluster.alarms()).includes(AlarmType.NOSPACE) ? [NO_SPACE] : [];
  const quotas = async (): Promise<string[]> => {
    const report = await ifPermitted(cluster.usage(''));
    if (report !== undefined) return [...quotaWarnings(report, writes, freed)];
    const unchecked = `quotas on shorter prefixes than ${keyText(prefix)} cannot be checked: permission denied`;
    return [...quotaWarnings(await cluster.usage(keyText(prefix)), writes, freed), unchecked];
  };
  return [...(await attempt('alarms', alarms)), ...(await attempt('quotas', quotas))];
}

async function attempt(what: string, check: () => Promise<string[]>): Promise<string[]> {
  try {
    return await check();
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    // etcd has no prefix quotas.
    return error.code === Code.Unimplemented ? [] : [`${what} cannot be checked: ${safeText(error.message)}`];
  }
}

/** `freed`: the removals that precede the writes. Their sizes are unknown, so a quota on their prefix is not judged. */
function* quotaWarnings(
  { quotas = [], database }: UsageReport,
  writes: readonly Step[],
  freed: readonly Step[],
): Generator<string> {
  const bytesOf = (steps: readonly Step[]): number =>
    steps.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
  if (database?.quotaBytes !== undefined && database.usedBytes + bytesOf(writes) > database.quotaBytes)
    yield 'with these writes the database exceeds --quota-backend-bytes, which raises the NOSPACE alarm';
  for (const { prefix, unit, used, limit } of quotas) {
    const covered = keyOfText(prefix);
    if (freed.some(({ key }) => startsWithBytes(key, covered))) continue;
    const created = writes.filter(({ action, key }) => action === 'recreate' && startsWithBytes(key, covered));
    const added = unit === 'keys' ? created.length : bytesOf(created);
    if (added === 0 || used + added <= limit) continue;
    yield (
      `the prefix quota of ${keyText(covered)} is ${limit} ${unit}, of which ${used} are used, and the plan adds ` +
      `${added}: a full prefix refuses new keys, so delete keys there or raise the limit first`
    );
  }
}
