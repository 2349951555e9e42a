/** Node's event loop on virtual time. Time passes only by spend(), and while the loop has nothing to do. */
import { setImmediate as microtasks } from 'node:timers/promises';
import type { Clock } from '#core/ports/clock.ts';
import { Heap } from '../support/heap.ts';

const ITERATION_MS = 0.01;
const EPOCH_MS = 1_800_000_000_000;

interface Event {
  readonly atMs: number;
  readonly order: number;
  run: (() => void) | undefined;
}

class Events {
  /** The time of the event that runs, or ran last. */
  nowMs = 0;
  readonly #heap = new Heap<Event>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order));
  #order = 0;

  get nextMs(): number {
    return this.#heap.peek()?.atMs ?? Infinity;
  }

  at(atMs: number, run: () => void): () => void {
    const event: Event = { atMs, order: this.#order++, run };
    this.#heap.push(event);
    return () => void (event.run = undefined);
  }

  runUntil(untilMs: number): void {
    while (this.nextMs <= untilMs) {
      this.nowMs = this.nextMs;
      this.#heap.pop()?.run?.();
    }
    this.nowMs = untilMs;
  }
}

export class EventLoop implements Clock {
  nowMs = 0;
  idleTime = 0;
  /** What arrives from sockets and disks. */
  readonly io = new Events();
  /** The clients' machines. They are never busy, and keep their own time while the member is. */
  readonly remote = new Events();
  onIteration: ((tookMs: number) => void) | undefined;
  readonly #timers = new Events();
  readonly #soon: (() => void)[] = [];

  wallMs(): number {
    return EPOCH_MS + Math.floor(this.nowMs);
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  after(delayMs: number, run: () => void): () => void {
    return this.#timers.at(this.nowMs + Math.max(delayMs, 1), run);
  }

  soon(run: () => void): void {
    this.#soon.push(run);
  }

  spend(ms: number): void {
    this.nowMs += ms;
  }

  async runFor(ms: number): Promise<void> {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) await this.#iterate(endMs);
  }

  async until<T>(work: Promise<T>): Promise<T> {
    const state = { isDone: false };
    const end = (): void => void (state.isDone = true);
    work.then(end, end);
    while (!state.isDone) await this.#iterate(this.nowMs + 1);
    return work;
  }

  async #iterate(wakeMs: number): Promise<void> {
    if (this.#soon.length === 0) {
      const sleepMs = Math.max(
        0,
        Math.min(wakeMs, this.#timers.nextMs, this.io.nextMs, this.remote.nextMs) - this.nowMs,
      );
      this.idleTime += sleepMs;
      this.nowMs += sleepMs;
    }
    const startMs = this.nowMs;
    this.spend(ITERATION_MS);
    this.#timers.runUntil(this.nowMs);
    this.remote.runUntil(this.nowMs);
    this.io.runUntil(this.nowMs);
    await microtasks();
    for (const run of this.#soon.splice(0)) {
      run();
      await microtasks();
    }
    this.onIteration?.(this.nowMs - startMs);
  }
}
