/**
 * The source of a writer's stamps during one term. It detects jumps of the wall clock against the monotonic clock.
 *
 * Invariant: it hands out no stamp while a clock record is pending, so the backup never holds a time whose jump is unrecorded.
 */
import type { Clock } from '#core/ports/clock.ts';
import { JUMP_TOLERANCE_MS, type ClockEvent, type ClockRecord, type Stamp } from './clock-records.ts';
import type { AppliedPoint } from './member-log.ts';

/** What a new writer knows about the last time in the backup. */
export interface Predecessor {
  readonly timeMs: number;
  /** The earliest and the latest wall-clock time now that is consistent with it. */
  readonly earliestMs: number;
  readonly latestMs: number;
}

interface Reading {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/** A reading that takes longer was interrupted, and would look like a jump. */
const READING_MS_MAX = 50;
const READING_ATTEMPTS = 3;

export class StampClock {
  readonly #clock: Clock;
  /** Wall time minus monotonic time when the current segment began. */
  #offsetMs: number;
  #sequence = 0;
  /** The first stamp of the current segment that has the latest stamped index. */
  #first: Stamp | undefined;
  #pending: ClockRecord | undefined;

  constructor(clock: Clock, applied: AppliedPoint, predecessor: Predecessor | undefined) {
    this.#clock = clock;
    const { wallMs, monotonicMs } = this.#read();
    this.#offsetMs = wallMs - monotonicMs;
    if (predecessor === undefined || (wallMs >= predecessor.earliestMs && wallMs <= predecessor.latestMs)) return;
    this.#first = { ...applied, timeMs: wallMs };
    this.#record(this.#first, { kind: 'start', previousMs: predecessor.timeMs });
  }

  /** The record that must be stored before the next stamp. */
  get pending(): ClockRecord | undefined {
    return this.#pending;
  }

  /** Call when `record` is durable. */
  stored(record: ClockRecord): void {
    if (this.#pending === record) this.#pending = undefined;
  }

  /** undefined: a record is pending, perhaps as a result of this call. */
  stamp(applied: AppliedPoint): Stamp | undefined {
    if (this.#pending !== undefined) return undefined;
    const { wallMs, monotonicMs } = this.#read();
    const stamp = { ...applied, timeMs: wallMs };
    const previousMs = Math.max(0, Math.floor(this.#offsetMs + monotonicMs));
    const sinceMs = this.#first?.index === applied.index ? this.#first.timeMs : undefined;
    if (Math.abs(wallMs - previousMs) <= JUMP_TOLERANCE_MS) {
      if (sinceMs === undefined) this.#first = stamp;
      return stamp;
    }
    this.#offsetMs = wallMs - monotonicMs;
    this.#first = stamp;
    this.#record(stamp, { kind: 'jump', previousMs, sinceMs: sinceMs ?? previousMs });
    return undefined;
  }

  /** A record that carries `stamp` when no object does. */
  idleRecord(stamp: Stamp): ClockRecord {
    return { ...stamp, kind: 'idle', sequence: this.#sequence++ };
  }

  #record(stamp: Stamp, event: ClockEvent): void {
    this.#pending = { ...stamp, ...event, sequence: this.#sequence++ };
  }

  #read(): Reading {
    for (let attempt = 1; ; attempt++) {
      const monotonicMs = this.#clock.monotonicMs();
      // Object names cannot hold a time before 1970.
      const wallMs = Math.max(0, Math.floor(this.#clock.wallMs()));
      const isPrompt = this.#clock.monotonicMs() - monotonicMs <= READING_MS_MAX;
      if (isPrompt || attempt === READING_ATTEMPTS) return { wallMs, monotonicMs };
    }
  }
}
