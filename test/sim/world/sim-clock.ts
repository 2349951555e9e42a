import type { Random } from '#core/base/random.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Machine } from './machine.ts';
import type { Scheduler } from './scheduler.ts';

/** Some day in 2027. */
const EPOCH_MS = 1_800_000_000_000;
/** The maximum lateness of timers and of `soon` callbacks. */
const TIMER_LATE_MS = 1;
const SOON_LATE_MS = 0.05;

/** The clock of one process: its monotonic time starts with it, and its timers end with it. */
export class SimClock implements Clock {
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #machine: Machine;
  readonly #label: string;
  readonly #isAlive: () => boolean;
  readonly #startMs: number;
  /** `soon` callbacks run in order. */
  #soonMs = 0;

  constructor(scheduler: Scheduler, random: Random, machine: Machine, label: string, isAlive: () => boolean) {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#machine = machine;
    this.#label = label;
    this.#isAlive = isAlive;
    this.#startMs = scheduler.nowMs - machine.suspendedMs - random.fraction() * 1000;
  }

  wallMs(): number {
    return Math.floor(EPOCH_MS + this.#machine.nowMs + this.#machine.wallOffsetMs);
  }

  monotonicMs(): number {
    this.#machine.spend(this.#machine.lookCostMs * this.#random.fraction());
    return this.monotonicOf(this.#machine.nowMs);
  }

  /** Converts virtual time to this process's monotonic time. */
  monotonicOf(nowMs: number): number {
    return nowMs - this.#machine.suspendedMs - this.#startMs;
  }

  after(delayMs: number, run: () => void): () => void {
    const lateMs = TIMER_LATE_MS * this.#random.fraction();
    return this.#machine.timer(this.#machine.nowMs + delayMs + lateMs, `${this.#label} timer`, this.#ifAlive(run));
  }

  soon(run: () => void): void {
    this.#soonMs = Math.max(this.#soonMs, this.#machine.nowMs + SOON_LATE_MS * this.#random.fraction());
    this.#scheduler.at(this.#soonMs, `${this.#label} soon`, this.#ifAlive(run), this.#machine);
  }

  #ifAlive(run: () => void): () => void {
    return () => {
      if (this.#isAlive()) run();
    };
  }
}
