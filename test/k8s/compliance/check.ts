import { until } from '../../support/until.ts';
import type { KubeClient } from './kube-client.ts';
import { KubeError } from './kube-client.ts';

export interface Context {
  readonly client: KubeClient;
  /** A second client with the same permissions. */
  readonly other: KubeClient;
  /** The namespace of the checks' objects. The first check creates it. */
  readonly namespace: string;
  /** Part of the names of cluster-wide objects. */
  readonly id: string;
  /** Why checks that need controllers or the scheduler cannot run. Undefined if both are present. */
  readonly without: string | undefined;
  /** An image that has sh, echo and printenv, and another tag of it. */
  readonly images: readonly [string, string];
  /** The timeout for actions of controllers, the scheduler and nodes. */
  readonly timeoutMs: number;
  /** The time after which the API server has certainly compacted a write. Undefined to skip the wait. */
  readonly compactionMs: number | undefined;
  /** The TTL of events. Undefined if it is too long to wait for. */
  readonly eventTtlMs: number | undefined;
  /** How long a leader's Lease is valid without a renewal. */
  readonly leaderLeaseMs: number;
  /** Values that earlier checks pass to later ones. */
  readonly notes: Map<string, string>;
}

export interface Check {
  readonly name: string;
  /** Throws if the cluster misbehaves. */
  readonly run: (context: Context) => Promise<void>;
  /** Why it cannot be run on this cluster; undefined when it can. */
  readonly impossible?: (context: Context) => string | undefined;
}

/** Marks a check that needs controllers, a scheduler and nodes. */
export function needsControllers(check: Check): Check {
  return { ...check, impossible: (context) => context.without ?? check.impossible?.(context) };
}

export function expectThat(condition: boolean, what: string): asserts condition {
  if (!condition) throw new Error(what);
}

export function expectEqual(actual: unknown, expected: unknown, what: string): void {
  const [a, e] = [JSON.stringify(sorted(actual)), JSON.stringify(sorted(expected))];
  expectThat(a === e, `${what} is ${a}, not ${e}`);
}

/** Sorts object keys, because their order in JSON is insignificant. */
function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(fields.map(([name, inner]) => [name, sorted(inner)]));
}

/** The call must be refused with this status and reason. */
export async function expectRefused(call: Promise<unknown>, status: number, reason: string): Promise<KubeError> {
  const error = await call.then(
    () => undefined,
    (error: unknown) => error,
  );
  expectThat(error !== undefined, `accepted, not refused with ${status} ${reason}`);
  if (!(error instanceof KubeError)) throw error;
  expectThat(
    error.status === status && error.reason === reason,
    `${error.message} (${error.reason}), not ${status} ${reason}`,
  );
  return error;
}

/** Polls until the condition holds or the context's timeout expires. */
export function eventually(context: Context, what: string, condition: () => Promise<boolean>): Promise<void> {
  return until(what, condition, context.timeoutMs);
}

export async function isGone(get: Promise<unknown>): Promise<boolean> {
  try {
    await get;
    return false;
  } catch (error) {
    if (error instanceof KubeError && error.status === 404) return true;
    throw error;
  }
}
