/**
 * Follows a file that a scrub could not read. The member keeps serving and repeats the scrub. It restarts for a repair only
 * if the failure lasts and it has a source, so a failure of shared storage stops no member.
 */
import { RETRYING_READ } from '#core/base/read-failure.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Finding } from '#core/ports/verifier.ts';

/** The pause between two scrubs grows with the age of a lasting failure, within these limits. */
const PAUSE_MS_MIN = 1000;
const PAUSE_MS_MAX = 60_000;

export interface UnreadableWatchDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** A failure lasts once it is this old. */
  readonly retryMs: number;
  readonly scrub: () => void;
  readonly hasSource: (file: Finding['file']) => Promise<boolean>;
  readonly onLasting: (finding: Finding) => void;
}

export class UnreadableWatch {
  readonly #deps: UnreadableWatchDeps;
  /** Set from the first failed read until a scrub has passed. The times are monotonic. */
  #failure: { readonly file: Finding['file']; readonly sinceMs: number; scrubAtMs: number } | undefined;

  constructor(deps: UnreadableWatchDeps) {
    this.#deps = deps;
  }

  get isUnreadable(): boolean {
    return this.#failure !== undefined;
  }

  async failed(finding: Finding): Promise<void> {
    const { clock, logger, retryMs, hasSource, onLasting } = this.#deps;
    const { file, fault } = finding;
    const nowMs = clock.monotonicMs();
    if (this.#failure?.file !== file) {
      logger.error(RETRYING_READ, { file, fault });
      this.#failure = { file, sinceMs: nowMs, scrubAtMs: nowMs + PAUSE_MS_MIN };
    }
    const failure = this.#failure;
    if (nowMs - failure.sinceMs < retryMs) return;
    if (!(await hasSource(file))) logger.error('cannot read the data, and cannot replace it; retrying', { fault });
    else if (this.#failure === failure) onLasting(finding);
  }

  passed(): void {
    if (this.#failure !== undefined) this.#deps.logger.warn('the data is readable again: check the disk');
    this.#failure = undefined;
  }

  tick(): void {
    const failure = this.#failure;
    if (failure === undefined) return;
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < failure.scrubAtMs) return;
    const ageMs = nowMs - failure.sinceMs;
    failure.scrubAtMs = nowMs + (ageMs < this.#deps.retryMs ? PAUSE_MS_MIN : Math.min(ageMs / 4, PAUSE_MS_MAX));
    this.#deps.scrub();
  }
}
