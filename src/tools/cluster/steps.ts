/**
 * A command checks its preconditions, and then runs a list of named steps.
 *
 * Progress is not stored. Each step looks at the machine and the cluster, and does only what is missing, so a command that
 * was interrupted is simply run again. record.ts holds the few facts that cannot be observed later.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { humanDuration } from '#core/base/human-duration.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Host } from './host.ts';
import type { ClusterApi, ClusterView, Credentials } from './view.ts';

const POLL_MS = 500;
/** A longer wait is reported at this interval. */
const REPORT_MS = 3000;
/** Long enough for an election. */
const QUORUM_WAIT_MS = 10_000;

export interface Reporter {
  /** Announces a command or a step. */
  say(line: string): void;
  /** A detail of the current step. */
  note(line: string): void;
  warn(line: string): void;
}

export interface Context {
  readonly host: Host;
  readonly report: Reporter;
  /** How long a step may wait without progress. */
  readonly timeoutMs: number;
  /** Without credentials, it uses the command's options, or else the machine's client certificate. */
  connect(credentials?: Credentials): ClusterApi;
}

export interface Step {
  readonly name: string;
  run(): void | Promise<void>;
}

/** An error that waiting does not resolve. */
export class Refusal extends Error {
  override readonly name = 'Refusal';
}

export async function runSteps({ report }: Context, intent: string, steps: readonly Step[]): Promise<void> {
  report.say(intent);
  for (const [at, step] of steps.entries()) {
    report.say(`[${at + 1}/${steps.length}] ${step.name}`);
    await step.run();
  }
}

/**
 * Repeats `attempt` until it resolves or throws a Refusal. Other errors say what it is waiting for. The timeout begins
 * anew when the attempt calls `progressed`.
 */
export async function retry<T>(
  { report, timeoutMs }: Pick<Context, 'report' | 'timeoutMs'>,
  attempt: (progressed: () => void) => Promise<T>,
): Promise<T> {
  let progressMs = performance.now();
  let reportedMs = progressMs;
  for (; ; await sleep(POLL_MS)) {
    try {
      return await attempt(() => void (progressMs = performance.now()));
    } catch (error) {
      if (error instanceof Refusal) throw error;
      const nowMs = performance.now();
      if (nowMs - progressMs > timeoutMs)
        throw new Error(`gave up after ${humanDuration(timeoutMs)}: ${messageOf(error)}`, { cause: error });
      if (nowMs - reportedMs < REPORT_MS) continue;
      reportedMs = nowMs;
      report.note(`waiting: ${messageOf(error)}`);
    }
  }
}

/** Rejects unless the cluster serves. */
export async function observeQuorum(
  api: ClusterApi,
  endpoints: readonly string[],
  clusterId?: string,
): Promise<ClusterView> {
  const view = await api.observe(endpoints, clusterId);
  if (view.hasQuorum) return view;
  throw new Error('the cluster has no quorum: start the missing voters, or see `quorate recover`');
}

/** For a precondition, which should outlast an election and no more. */
export function briefly(context: Context): Context {
  return { ...context, timeoutMs: Math.min(context.timeoutMs, QUORUM_WAIT_MS) };
}
