/** Applies a plan in guarded txns, one after another. A txn that fails is split until the keys at fault stand alone. */
import { equalBytes } from '#core/base/bytes.ts';
import { Code, EtcdError, isEtcdError } from '#core/base/etcd-error.ts';
import { asError } from '#core/base/thrown.ts';
import { CHANGED_MEANWHILE } from './compare.ts';
import { keyAt, NOW, type Cluster, type Write } from './history.ts';
import type { Problem } from './step.ts';

/** The default of --max-txn-ops, and two thirds of the default of --max-request-bytes. */
export const TXN_STEPS_MAX = 128;
export const TXN_BYTES_MAX = 1024 * 1024;

type Target = Pick<Cluster, 'read' | 'commit'>;

export interface Outcome {
  /** The number of steps whose key now has the planned state. */
  done: number;
  readonly problems: Problem[];
  /** What ended the run early. The last txn may or may not have been committed. */
  error: Error | undefined;
}

export async function applyPlan(cluster: Target, groups: readonly (readonly Write[])[]): Promise<Outcome> {
  const outcome: Outcome = { done: 0, problems: [], error: undefined };
  try {
    for (const batch of batches(groups)) await write(cluster, batch, outcome);
  } catch (error) {
    outcome.error = asError(error);
  }
  return outcome;
}

/** Splits a group only if it exceeds a txn by itself. */
function* batches(groups: readonly (readonly Write[])[]): Generator<Write[]> {
  let batch: Write[] = [];
  let bytes = 0;
  const fits = (steps: readonly Write[]): boolean =>
    batch.length + steps.length <= TXN_STEPS_MAX && bytes + bytesOf(steps) <= TXN_BYTES_MAX;
  for (const group of groups) {
    for (const [at, step] of group.entries()) {
      if (batch.length > 0 && !fits(at === 0 ? group : [step])) {
        yield batch;
        batch = [];
        bytes = 0;
      }
      batch.push(step);
      bytes += bytesOf([step]);
    }
  }
  if (batch.length > 0) yield batch;
}

/** The key is in both the guard and the operation. */
function bytesOf(steps: readonly Write[]): number {
  return steps.reduce((sum, { key, value }) => sum + 2 * key.length + (value?.length ?? 0), 0);
}

async function write(cluster: Target, steps: readonly Write[], outcome: Outcome): Promise<void> {
  const result = await cluster.commit(steps).catch((error: unknown) => {
    if (isTooLarge(error)) return 'too large' as const;
    throw error;
  });
  const [step] = steps as [Write];
  if (result === true) {
    outcome.done += steps.length;
  } else if (steps.length > 1) {
    const half = Math.ceil(steps.length / 2);
    await write(cluster, steps.slice(0, half), outcome);
    await write(cluster, steps.slice(half), outcome);
  } else if (result === 'too large') {
    outcome.problems.push({ key: step.key, reason: "exceeds the server's --max-request-bytes" });
  } else if (await isAsPlanned(cluster, step)) {
    // A txn was repeated after its response was lost, or another undo is running.
    outcome.done++;
  } else {
    outcome.problems.push({ key: step.key, reason: CHANGED_MEANWHILE });
  }
}

/** A much too large request is refused by the gRPC layer, before etcd's own check. */
function isTooLarge(error: unknown): boolean {
  if (isEtcdError(error, 'TooManyOps') || isEtcdError(error, 'RequestTooLarge')) return true;
  return (
    error instanceof EtcdError && error.code === Code.ResourceExhausted && error.message.includes('larger than max')
  );
}

async function isAsPlanned(cluster: Target, { key, value }: Write): Promise<boolean> {
  const live = await keyAt(cluster, key, NOW);
  return live === undefined || value === undefined ? live === value : equalBytes(live.value, value);
}
