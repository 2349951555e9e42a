/** Runs the writer's tasks, counts and logs their failures, and spaces out their retries. */
import { messageOf } from '#core/base/thrown.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';

export interface RetryState {
  /** Names the task in the log. */
  readonly doing: string;
  /** Consecutive failures. */
  failures: number;
  /** Monotonic time before which whenDue() does not run the task. */
  dueMs: number;
}

export interface AttemptsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The first retry delay is twice this. */
  readonly intervalMs: number;
  /** Failures after it is aborted are expected, and not reported. */
  readonly stopping: AbortSignal;
  readonly totals: { failures: number };
  readonly behindSeconds: () => number;
  /** Whether the backup has a snapshot from which the newest state can be restored. */
  readonly hasBase: () => boolean;
}

const RETRY_MS_MAX = 10_000;
/** The minimum time between two log lines about failures. */
const FAILURE_LOG_MS = 60_000;

export class Attempts {
  readonly #deps: AttemptsDeps;
  readonly #tasks: RetryState[] = [];
  #failureLoggedMs = -Infinity;

  constructor(deps: AttemptsDeps) {
    this.#deps = deps;
  }

  add(doing: string): RetryState {
    const task = { doing, failures: 0, dueMs: -Infinity };
    this.#tasks.push(task);
    return task;
  }

  /** Exponential backoff. */
  retryMs({ failures }: RetryState): number {
    const { intervalMs } = this.#deps;
    return Math.min(intervalMs * 2 ** failures, Math.max(RETRY_MS_MAX, intervalMs));
  }

  /** Never rejects. Resolves to false after a failure. */
  async run(task: RetryState, work: () => Promise<void>): Promise<boolean> {
    const { clock, logger, stopping, totals } = this.#deps;
    try {
      await work();
    } catch (error) {
      if (stopping.aborted) return false;
      task.failures++;
      totals.failures++;
      if (clock.monotonicMs() - this.#failureLoggedMs > FAILURE_LOG_MS) {
        this.#failureLoggedMs = clock.monotonicMs();
        const behindSeconds = Math.round(this.#deps.behindSeconds());
        const { doing } = task;
        logger.error('cannot write the backup; will try again', { doing, error: messageOf(error), behindSeconds });
      }
      return false;
    }
    task.failures = 0;
    this.#logRecovery();
    return true;
  }

  /** `periodMs`: the time until the task is due again after a success. */
  async whenDue(task: RetryState, periodMs: number, work: () => Promise<void>): Promise<void> {
    const { clock } = this.#deps;
    if (clock.monotonicMs() < task.dueMs) return;
    const isDone = await this.run(task, work);
    task.dueMs = clock.monotonicMs() + (isDone ? periodMs : this.retryMs(task));
  }

  /** A backup whose log can be written but whose snapshot cannot has not recovered yet. */
  #logRecovery(): void {
    const isFailing = this.#tasks.some(({ failures }) => failures > 0);
    if (this.#failureLoggedMs === -Infinity || isFailing || !this.#deps.hasBase()) return;
    this.#failureLoggedMs = -Infinity;
    this.#deps.logger.info('the backup is written again');
  }
}
