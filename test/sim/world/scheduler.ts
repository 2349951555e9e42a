import { Heap } from '../../support/heap.ts';
import type { Machine } from './machine.ts';

export interface SimEvent {
  atMs: number;
  /** The scheduling order, which breaks ties between events at the same time. */
  readonly sequence: number;
  readonly label: string;
  readonly run: () => void;
  /** The event waits until this machine is idle. */
  readonly machine: Machine | undefined;
  cancelled: boolean;
}

/** The event queue. Virtual time advances only from one event to the next. */
export class Scheduler {
  nowMs = 0;
  /** The current or most recent event. */
  current: SimEvent | undefined;
  readonly #events = new Heap<SimEvent>((a, b) => (a.atMs === b.atMs ? a.sequence < b.sequence : a.atMs < b.atMs));
  #sequence = 0;

  after(delayMs: number, label: string, run: () => void, machine?: Machine): () => void {
    return this.at(this.nowMs + delayMs, label, run, machine);
  }

  /** The returned function cancels it. */
  at(atMs: number, label: string, run: () => void, machine?: Machine): () => void {
    const event = { atMs, sequence: this.#sequence++, label, run, machine, cancelled: false };
    this.#events.push(event);
    return () => {
      event.cancelled = true;
    };
  }

  sleep(delayMs: number, label: string): Promise<void> {
    return new Promise((resolve) => {
      this.after(delayMs, label, resolve);
    });
  }

  /** Removes the next event and advances the time to it. */
  next(): SimEvent | undefined {
    for (;;) {
      const event = this.#events.pop();
      if (event === undefined) return undefined;
      if (event.cancelled) continue;
      this.nowMs = Math.max(this.nowMs, event.atMs);
      const busyUntilMs = event.machine?.busyUntilMs ?? 0;
      if (busyUntilMs > this.nowMs) {
        event.atMs = busyUntilMs;
        this.#events.push(event);
        continue;
      }
      this.current = event;
      return event;
    }
  }
}
