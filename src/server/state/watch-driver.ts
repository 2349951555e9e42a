/** Gives the watch hub its time: slices of catching up, and the ticks of progress notices. */
import type { Random } from '../../base/random.ts';
import type { Clock } from '../../ports/clock.ts';
import type { WatchHub } from '../../watch/watch-hub.ts';

/**
 * Units of work in one turn of the event loop: about a millisecond. What was given to the sockets is written after it, and is in the units,
 * but not in what a clock would show.
 */
const SLICE_UNITS = 512;
/**
 * While writes wait, a slice is shorter and they have the thread for a moment before it: a put takes several turns until it is answered, and
 * would meet a slice in each.
 */
const SHARED_SLICE_UNITS = 128;
const GIVE_WAY_MS = 1;
/** A slice grows with what was written in that moment, or watchers would fall further and further behind many writers. */
const UNITS_PER_WRITE = 8;
const SLICE_UNITS_MAX = 2048;
const PROGRESS_INTERVAL_MIN_MS = 100;
/** Members and streams should not all send at the same moment. */
const PROGRESS_JITTER = 0.1;

export class WatchDriver {
  readonly #clock: Clock;
  readonly #areOthersWaiting: () => boolean;
  readonly #random: Random;
  readonly #progressMs: number;
  #hub: WatchHub | undefined;
  #cancelProgress: (() => void) | undefined;
  #unsynced = false;
  /** Whether something was written while way was given last. Then the next write is likely to come before a slice would be over. */
  #wasWayUsed = false;
  #stopped = false;

  /** `areOthersWaiting`: as JobRunner's. */
  constructor(clock: Clock, areOthersWaiting: () => boolean, random: Random, progressIntervalMs: number) {
    this.#clock = clock;
    this.#areOthersWaiting = areOthersWaiting;
    this.#random = random;
    this.#progressMs = Math.max(progressIntervalMs, PROGRESS_INTERVAL_MIN_MS);
  }

  start(hub: WatchHub): void {
    this.#hub = hub;
    // Watchers that came before the start have woken nobody.
    if (hub.behind) this.wake();
    this.#armProgress(hub);
  }

  /** The hub has watchers that are behind. */
  wake(): void {
    if (this.#unsynced || this.#stopped) return;
    this.#unsynced = true;
    // Watchers that wait for one large revision have missed nothing, and a compaction may wait for them: they do not rest.
    const mayRest = this.#hub?.owesHistory !== true;
    if (mayRest && this.#wasWayUsed) return this.#giveWay();
    this.#clock.soon(() => {
      if (!this.#areOthersWaiting()) this.#slice(SLICE_UNITS);
      else if (mayRest) this.#giveWay();
      else this.#slice(SHARED_SLICE_UNITS);
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelProgress?.();
  }

  #giveWay(): void {
    const revision = this.#hub?.currentRev ?? 0;
    this.#clock.after(GIVE_WAY_MS, () => {
      const written = (this.#hub?.currentRev ?? 0) - revision;
      this.#wasWayUsed = written > 0;
      this.#slice(Math.min(Math.max(SHARED_SLICE_UNITS, written * UNITS_PER_WRITE), SLICE_UNITS_MAX));
    });
  }

  #slice(units: number): void {
    this.#unsynced = false;
    const hub = this.#hub;
    if (hub === undefined || this.#stopped) return;
    if (hub.behind && hub.catchUp(units)) this.wake();
  }

  #armProgress(hub: WatchHub): void {
    const delayMs = this.#progressMs * (1 + PROGRESS_JITTER * this.#random.fraction());
    this.#cancelProgress = this.#clock.after(delayMs, () => {
      if (this.#stopped) return;
      hub.progressTick();
      this.#armProgress(hub);
    });
  }
}
