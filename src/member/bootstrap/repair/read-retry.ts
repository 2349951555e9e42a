/** Repeats a start whose reads or opens fail, because such a failure may pass. */
import { ifReadable, isReadFailure, RETRYING_READ } from '#core/base/read-failure.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Scope } from '#server/scope.ts';
import { sleep } from '#server/sleep.ts';
import type { DataDirectory } from '../directory/data-directory.ts';

const PAUSE_MS = 500;
const REMINDER_MS = 60_000;

export interface RetryDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export interface StartRetryDeps extends Omit<RetryDeps, 'signal'> {
  readonly scope: Pick<Scope, 'signal'>;
  readonly directory: DataDirectory;
  readonly config: Pick<ServerConfig, 'initialCluster' | 'initialClusterState' | 'readRetryMs'>;
}

/** Pauses between two attempts. Logs the reason when it changes, and once a minute. */
export class RetryPause {
  readonly #deps: RetryDeps;
  #logged: { readonly message: string; readonly atMs: number } | undefined;

  constructor(deps: RetryDeps) {
    this.#deps = deps;
  }

  wait(message: string, fault: string): Promise<void> {
    const { clock, logger, signal } = this.#deps;
    const atMs = clock.monotonicMs();
    if (this.#logged?.message !== message || atMs - this.#logged.atMs >= REMINDER_MS) {
      logger.error(message, { fault });
      this.#logged = { message, atMs };
    }
    return sleep(clock, PAUSE_MS, signal);
  }
}

/**
 * Calls `attempt` until it meets no read failure. After `readRetryMs` the attempts are overdue: a sole member makes
 * one and rejects, and a cluster member continues. A failed attempt must release what it has opened.
 */
export async function retryReads<T>(deps: StartRetryDeps, attempt: (isOverdue: boolean) => Promise<T>): Promise<T> {
  const pause = new RetryPause({ ...deps, signal: deps.scope.signal });
  for (let sinceMs: number | undefined; ;) {
    const isOverdue = sinceMs !== undefined && deps.clock.monotonicMs() - sinceMs >= deps.config.readRetryMs;
    try {
      return await attempt(isOverdue);
    } catch (error) {
      if (!isReadFailure(error)) throw error;
      sinceMs ??= deps.clock.monotonicMs();
      if (isOverdue && !hasPeers(deps)) throw error;
      await pause.wait(RETRYING_READ, messageOf(error));
    }
  }
}

/** The flags decide if the recorded member list is missing or unreadable. */
function hasPeers({ directory, config }: StartRetryDeps): boolean {
  const recorded = ifReadable(() => directory.read('peers'));
  if (recorded !== undefined) return recorded.members.length > 1;
  return config.initialCluster.length > 1 || config.initialClusterState === 'existing';
}
