import type { Scheduler } from './scheduler.ts';

/**
 * A member's machine: one CPU, and a wall clock that can jump. Work takes virtual time and delays other events on this
 * machine, but not on others.
 */
export class Machine {
  readonly name: string;
  /** The wall clock's offset from the true time. */
  wallOffsetMs = 0;
  /** The maximum cost of one clock read, which represents the work between two reads. */
  lookCostMs: number;
  readonly #scheduler: Scheduler;
  #busyUntilMs = 0;

  constructor(scheduler: Scheduler, name: string, lookCostMs: number) {
    this.#scheduler = scheduler;
    this.name = name;
    this.lookCostMs = lookCostMs;
  }

  /** The CPU is busy until this time. */
  get busyUntilMs(): number {
    return this.#busyUntilMs;
  }

  /** The time that the current work has reached. */
  get nowMs(): number {
    return Math.max(this.#busyUntilMs, this.#scheduler.nowMs);
  }

  spend(costMs: number): void {
    this.#busyUntilMs = this.nowMs + costMs;
  }

  /** A new process finds an idle processor. */
  reset(): void {
    this.#busyUntilMs = 0;
  }
}
