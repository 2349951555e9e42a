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
  #suspendedMs = 0;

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

  /** The total time that the monotonic clock has missed. */
  get suspendedMs(): number {
    return this.#suspendedMs;
  }

  suspend(forMs: number): void {
    this.spend(forMs);
    this.#suspendedMs += forMs;
  }

  /** Schedules a timer, which each suspension postpones. The returned function cancels it. */
  timer(atMs: number, label: string, run: () => void, needsCpu: boolean = true): () => void {
    const suspendedMs = this.#suspendedMs;
    const fire = (): void => {
      if (this.#suspendedMs === suspendedMs) run();
      else cancel = this.timer(atMs + this.#suspendedMs - suspendedMs, label, run, needsCpu);
    };
    let cancel = this.#scheduler.at(atMs, label, fire, needsCpu ? this : undefined);
    return () => cancel();
  }

  /** A new process finds an idle processor. */
  reset(): void {
    this.#busyUntilMs = 0;
  }
}
