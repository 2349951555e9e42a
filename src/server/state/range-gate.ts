/**
 * Delays long ranges while the database is cold: until the first reader thread has started, and until the
 * database is in the page cache. On the main thread, a range over cold pages would block every write.
 *
 * A range waits before it takes a slot, memory or a view. The wait is bounded, and the range then runs anyway.
 */
import type { StoredBackend } from '#core/mvcc/backend.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Caller } from '../callers/caller.ts';
import type { Readers } from './readers.ts';

/** A cold range on a reader thread blocks no write, and advances while the warm-up does. */
const WAIT_MS_MAX_WITH_READERS = 2000;
/** Counted from the start of the warm-up, so that the waits of a list's pages do not add up. */
const WARM_UP_WAIT_MS_MAX = 15_000;
/** The rest of the time until the client's deadline remains for the read. */
const DEADLINE_SHARE = 1 / 2;

export class RangeGate {
  readonly #clock: Clock;
  readonly #readers: Pick<Readers, 'starting'> | undefined;
  /** Each ends its wait if it no longer has a reason for it. */
  readonly #waiters = new Set<() => void>();
  #isWarming = false;
  #awaitedUntilMs = -Infinity;

  constructor(clock: Clock, readers: Pick<Readers, 'starting'> | undefined) {
    this.#clock = clock;
    this.#readers = readers;
  }

  /** Call once, before the first commit. */
  warmUp(backend: Pick<StoredBackend, 'warmUp'>, logger: Logger): void {
    const startMs = this.#clock.monotonicMs();
    this.#awaitedUntilMs = startMs + WARM_UP_WAIT_MS_MAX;
    this.#isWarming = backend.warmUp !== undefined;
    backend.warmUp?.((bytes) => {
      const took = `${Math.round(this.#clock.monotonicMs() - startMs)}ms`;
      if (bytes > 0 && this.#isWarming) logger.info('read the database into the page cache', { bytes, took });
      this.stop();
    });
  }

  get isWarming(): boolean {
    return this.#isWarming;
  }

  /** undefined: the range may begin at once. */
  wait(caller: Caller, awaitsWarmUp: boolean): Promise<void> | undefined {
    let starting = this.#readers?.starting?.();
    const nowMs = this.#clock.monotonicMs();
    const warmUpMs = awaitsWarmUp ? this.#awaitedUntilMs - nowMs : 0;
    const isOpen = (): boolean => starting === undefined && !(warmUpMs > 0 && this.#isWarming);
    if (isOpen()) return undefined;
    const leftMs = Math.max(0, (caller.deadlineMs ?? Infinity) - nowMs);
    const limitMs = this.#readers === undefined ? warmUpMs : WAIT_MS_MAX_WITH_READERS;
    return new Promise((resolve) => {
      const end = (): void => {
        cancelTimer();
        this.#waiters.delete(check);
        resolve();
      };
      const check = (): void => {
        if (isOpen()) end();
      };
      const cancelTimer = this.#clock.after(Math.min(limitMs, leftMs * DEADLINE_SHARE), end);
      this.#waiters.add(check);
      caller.onCancel?.(end);
      void starting?.then(() => {
        starting = undefined;
        check();
      });
    });
  }

  /** No range waits for the warm-up any longer. */
  stop(): void {
    this.#isWarming = false;
    for (const check of this.#waiters) check();
  }
}
