/** A machine's file system with disk latency. MemoryFileSystem decides what a crash loses. */
import { ReadFaults } from './read-faults.ts';
import type { Random } from '#core/base/random.ts';
import { MemoryFileSystem } from '../../support/memory-file-system.ts';
import type { Machine } from './machine.ts';
import type { Marks } from './marks.ts';
import type { Scheduler } from './scheduler.ts';

/** One sync in this many has a latency spike. */
const SPIKE_EVERY = 50;
const SPIKE_FACTOR = 20;
const SPIKE_MS_MAX = 50;
const DATABASE_DIR = '/data/member/snap/';

export class SimDisk {
  readonly files: MemoryFileSystem;
  readonly reads: ReadFaults;
  /** How long a sync usually takes. */
  syncMs: number;
  /** No operation completes before this time. */
  stuckUntilMs = 0;
  /** Faults of the database's volume alone: the extra delay of file creation, and the time until which it hangs. */
  readonly databaseVolume = { delayMs: 0, stuckUntilMs: 0 };
  readonly #scheduler: Scheduler;
  readonly #machine: Machine;
  readonly #random: Random;
  readonly #marks: Marks;
  /** True during an operation on a background thread, whose latency has already elapsed. */
  #inBackground = false;
  /** The operation that is being started does not complete before this time. */
  #notBeforeMs = 0;

  constructor(scheduler: Scheduler, machine: Machine, random: Random, marks: Marks, seed: number, syncMs: number) {
    this.#scheduler = scheduler;
    this.#machine = machine;
    this.#random = random;
    this.#marks = marks;
    this.syncMs = syncMs;
    this.files = new MemoryFileSystem({ seed, defer: (run) => this.#defer(run) });
    this.reads = new ReadFaults(this.files);
    const createAsync = this.files.createAsync.bind(this.files);
    this.files.createAsync = (path, lengthBytes, done) => {
      const { delayMs, stuckUntilMs } = this.databaseVolume;
      if (path.startsWith(DATABASE_DIR)) this.#notBeforeMs = Math.max(stuckUntilMs, machine.nowMs + delayMs);
      createAsync(path, lengthBytes, done);
      this.#notBeforeMs = 0;
    };
    this.files.faults.onSync = () => {
      if (this.#inBackground) return;
      this.#marks.hit('blockingSync');
      this.#machine.spend(this.#durationMs());
    };
  }

  /** Whether a disk operation may currently fail. */
  get faulty(): boolean {
    const { write, sync, create } = this.files.faults;
    return write !== undefined || sync !== undefined || create !== undefined;
  }

  repair(): void {
    Object.assign(this.files.faults, { write: undefined, sync: undefined, create: undefined });
  }

  #defer(run: () => void): void {
    const work = (): void => {
      this.#inBackground = true;
      try {
        run();
      } finally {
        this.#inBackground = false;
      }
    };
    this.#scheduler.at(
      Math.max(this.#machine.nowMs + this.#durationMs(), this.#notBeforeMs),
      'disk',
      work,
      this.#machine,
    );
  }

  #durationMs(): number {
    const spike = this.#random.below(SPIKE_EVERY) === 0 ? SPIKE_FACTOR : 1;
    const usualMs = this.syncMs * (0.5 + this.#random.fraction());
    const spikeMs = Math.min(usualMs * spike, Math.max(usualMs, SPIKE_MS_MAX));
    return Math.max(spikeMs, this.stuckUntilMs - this.#machine.nowMs);
  }
}
