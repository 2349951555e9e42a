/**
 * Runs a member's checks of itself, periodically and on request, and exports their results. Nothing waits for a check,
 * and each runs once at a time, so a hung file system occupies at most one thread per check.
 */
import { SELF_CHECK_PROBLEMS, type Problem, type SelfCheckName } from '#core/base/self-check.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { GaugeCell } from './instruments.ts';
import type { Family, MetricRegistry } from './metric-registry.ts';

export interface SelfCheck<Name extends SelfCheckName> {
  readonly name: Name;
  readonly intervalMs: number;
  /** The minimum time between two runs. Requests need no login, so this bounds their cost. */
  readonly gapMs: number;
  /** A rejection is reported as the problem `error`. */
  run(signal: AbortSignal): Promise<readonly Problem<Name>[]>;
}

/** The delay of the first run, and of the first retry after a problem. Further retries back off to the interval. */
const FIRST_MS = 10_000;

interface RunnerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly problems: Family<GaugeCell>;
  readonly ages: Family<GaugeCell>;
  readonly stopping: AbortSignal;
}

export class SelfChecks {
  readonly #deps: RunnerDeps;
  readonly #stopping = new AbortController();
  readonly #runners: Pick<Runner<SelfCheckName>, 'request' | 'cancel'>[] = [];

  constructor(registry: MetricRegistry, clock: Clock, logger: Logger) {
    this.#deps = {
      clock,
      logger,
      stopping: this.#stopping.signal,
      problems: registry.gauges('quorate_self_check_problem', 'Whether the last self-check found this problem.', [
        'check',
        'problem',
      ]),
      ages: registry.gauges('quorate_self_check_age_seconds', 'Time since the last completed self-check began.', [
        'check',
      ]),
    };
  }

  /** Schedules the check's first run. */
  add<Name extends SelfCheckName>(check: SelfCheck<Name>): void {
    const runner = new Runner(check, this.#deps);
    this.#runners.push(runner);
    runner.start();
  }

  /** Makes each check begin a run after this call. */
  request(): void {
    for (const runner of this.#runners) runner.request();
  }

  stop(): void {
    this.#stopping.abort(new Error('the server stops'));
    for (const runner of this.#runners) runner.cancel();
  }
}

class Runner<Name extends SelfCheckName> {
  readonly #check: SelfCheck<Name>;
  readonly #deps: RunnerDeps;
  /** Monotonic start times of the last run, and of the last completed one. */
  #beganMs = -Infinity;
  #checkedMs: number;
  #isRunning = false;
  #isRequested = false;
  #retryMs = FIRST_MS;
  #problems: readonly Problem<Name>[] = [];
  cancel: () => void = () => {};

  constructor(check: SelfCheck<Name>, deps: RunnerDeps) {
    const { clock, ages, problems } = deps;
    this.#check = check;
    this.#deps = deps;
    this.#checkedMs = clock.monotonicMs();
    ages.with(check.name).collect(() => Math.ceil(clock.monotonicMs() - this.#checkedMs) / 1000);
    for (const name of Object.keys(SELF_CHECK_PROBLEMS[check.name]))
      problems.with(check.name, name).collect(() => Number(this.#problems.some((each) => each.name === name)));
  }

  start(): void {
    this.#arm(FIRST_MS);
  }

  request(): void {
    if (this.#isRequested) return;
    this.#isRequested = true;
    if (!this.#isRunning) this.#arm(0);
  }

  #arm(delayMs: number): void {
    const { clock, stopping } = this.#deps;
    this.cancel();
    if (stopping.aborted) return;
    const gapMs = this.#beganMs + this.#check.gapMs - clock.monotonicMs();
    this.cancel = clock.after(Math.max(delayMs, gapMs), () => void this.#run());
  }

  async #run(): Promise<void> {
    const { clock, stopping } = this.#deps;
    const { intervalMs } = this.#check;
    this.#isRunning = true;
    this.#isRequested = false;
    this.#beganMs = clock.monotonicMs();
    const found = await this.#check
      .run(stopping)
      .catch((error: unknown): Problem<Name>[] => [{ name: 'error', detail: messageOf(error) }]);
    if (stopping.aborted) return;
    this.#logChanges(found);
    this.#problems = found;
    this.#checkedMs = this.#beganMs;
    this.#isRunning = false;
    const delayMs = found.length === 0 ? intervalMs : this.#retryMs;
    this.#retryMs = found.length === 0 ? FIRST_MS : Math.min(2 * this.#retryMs, intervalMs);
    this.#arm(this.#isRequested ? 0 : delayMs);
  }

  #logChanges(found: readonly Problem<Name>[]): void {
    const { logger } = this.#deps;
    const { name: check } = this.#check;
    const texts: Readonly<Record<string, string>> = SELF_CHECK_PROBLEMS[check];
    for (const { name, detail } of found) {
      if (this.#problems.some((known) => known.name === name)) continue;
      logger.warn(`self-check: this member ${texts[name]}`, { check, problem: name, error: detail });
    }
    if (found.length === 0 && this.#problems.length > 0) logger.info('self-check: passes again', { check });
  }
}
