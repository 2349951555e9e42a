/** Schedules the watch hub's work: catch-up slices for unsynced watchers, and progress notification ticks. */
import type { Random } from '#core/base/random.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import { SLICE_GROWTH, grownSlice } from '#core/ports/slice-growth.ts';

/**
 * Work units per event-loop iteration: about 1 ms. Slices are measured in units because their socket writes happen
 * afterwards, where a clock would miss them.
 */
const SLICE_UNITS = 512;
/**
 * While writes are pending, slices are shorter and each is preceded by a pause. A put needs several event-loop
 * iterations, and would otherwise wait for a slice in each.
 */
const SHARED_SLICE_UNITS = SLICE_GROWTH.watchCatchUp.min;
const YIELD_MS = 1;
const MEMORY_POLL_MS = 20;
const PROGRESS_INTERVAL_MIN_MS = 100;
/** Jitter, so that members and streams do not all send at once. */
const PROGRESS_JITTER = 0.1;

export class WatchDriver {
  readonly #clock: Clock;
  readonly #areOthersWaiting: () => boolean;
  readonly #random: Random;
  readonly #progressMs: number;
  #hub: WatchHub | undefined;
  #cancelProgress: (() => void) | undefined;
  #isSliceScheduled = false;
  #isPollScheduled = false;
  /** Whether a write happened during the last pause. If so, the next write will probably arrive before a slice ends. */
  #sawWritesInPause = false;
  #stopped = false;

  /** `areOthersWaiting`: see JobRunner. */
  constructor(clock: Clock, areOthersWaiting: () => boolean, random: Random, progressIntervalMs: number) {
    this.#clock = clock;
    this.#areOthersWaiting = areOthersWaiting;
    this.#random = random;
    this.#progressMs = Math.max(progressIntervalMs, PROGRESS_INTERVAL_MIN_MS);
  }

  start(hub: WatchHub): void {
    this.#hub = hub;
    // Watchers created before the start have not scheduled a slice.
    if (hub.behind) this.wake();
    this.#armProgress(hub);
  }

  /** Schedules a catch-up slice. Call when the hub has unsynced watchers. */
  wake(): void {
    if (this.#isSliceScheduled || this.#stopped) return;
    this.#isSliceScheduled = true;
    // No pause for watchers that wait for one large revision: they have missed nothing, and a compaction may be waiting
    // for them.
    const mayPause = this.#hub?.owesHistory !== true;
    if (mayPause && this.#sawWritesInPause) return this.#yieldToWrites();
    this.#clock.soon(() => {
      if (!this.#areOthersWaiting()) this.#slice(SLICE_UNITS);
      else if (mayPause) this.#yieldToWrites();
      else this.#slice(SHARED_SLICE_UNITS);
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelProgress?.();
  }

  #yieldToWrites(): void {
    const before = this.#hub?.writtenUnits ?? 0;
    this.#clock.after(YIELD_MS, () => {
      const written = (this.#hub?.writtenUnits ?? 0) - before;
      this.#sawWritesInPause = written > 0;
      this.#slice(grownSlice(SLICE_GROWTH.watchCatchUp, written));
    });
  }

  #slice(units: number): void {
    this.#isSliceScheduled = false;
    const hub = this.#hub;
    if (hub === undefined || this.#stopped) return;
    const isShort = hub.checkMemory();
    if (isShort) this.#pollLater();
    // The apply loop may be waiting for owed history.
    if ((!isShort || hub.owesHistory) && hub.behind && hub.catchUp(units)) this.wake();
  }

  #pollLater(): void {
    if (this.#isPollScheduled) return;
    this.#isPollScheduled = true;
    this.#clock.after(MEMORY_POLL_MS, () => {
      this.#isPollScheduled = false;
      this.wake();
    });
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
