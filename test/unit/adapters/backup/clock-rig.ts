/** Backup writers with the default periods on virtual time. The test sets their wall clocks. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readCatalog, type Generation } from '#adapters/backup/catalog.ts';
import { findTarget, type Target } from '#adapters/backup/target.ts';
import type { BackupSettings } from '#adapters/backup/writer.ts';
import type { Clock } from '#core/ports/clock.ts';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { PLAIN_CODEC, readPlainChain, type ReadState } from '../../../support/plain-backup.ts';
import { MemoryStore } from './memory-store.ts';
import { History, TestMember, type TestMemberOptions } from './test-member.ts';

export const SECOND_MS = 1000;
export const HOUR_MS = 3600 * SECOND_MS;
export const DAY_MS = 24 * HOUR_MS;
export const YEAR_MS = 365 * DAY_MS;
/** Some day in 2027, at a full hour. */
const EPOCH_MS = 1_800_000_000_000;

export interface Machine {
  /** How far its wall clock is from the true time. */
  offsetMs: number;
}

export interface Point {
  readonly index: number;
  /** The true time. */
  readonly timeMs: number;
}

export class ClockRig {
  readonly store = MemoryStore.reliable();
  /** Warnings and errors. */
  readonly lines: string[] = [];
  history = new History('a');
  readonly #time = new ManualClock();
  readonly #settings: BackupSettings;
  readonly #members = new Set<TestMember>();

  constructor(intervalMs: number, settings: Partial<BackupSettings> = {}) {
    const periods = { snapshotMs: DAY_MS, keepMs: 7 * DAY_MS, mergeMs: HOUR_MS };
    this.#settings = { intervalMs, ...periods, keepSnapshots: 0, finishMs: 0, ...settings };
  }

  get nowMs(): number {
    return EPOCH_MS + this.#time.nowMs;
  }

  /** Starts a process on the machine, as a follower. */
  start(machine: Machine, own: TestMemberOptions = {}): TestMember {
    const startMs = this.#time.nowMs;
    const clock: Clock = {
      wallMs: () => this.nowMs + machine.offsetMs,
      monotonicMs: () => this.#time.nowMs - startMs,
      after: (delayMs, run) => this.#time.after(delayMs, run),
      soon: (run) => queueMicrotask(run),
    };
    const record = (message: string): void => void this.lines.push(message);
    const logger: Logger = { ...silentLogger, warn: record, error: record };
    const options = { settings: this.#settings, clock, logger, codec: PLAIN_CODEC, ...own };
    const member = new TestMember(this.history, this.store, options);
    member.apply();
    this.#members.add(member);
    return member;
  }

  lead(machine: Machine, own: TestMemberOptions = {}): TestMember {
    const member = this.start(machine, own);
    this.history.commit();
    member.lead();
    return member;
  }

  async stop(member: TestMember): Promise<void> {
    this.#members.delete(member);
    await member.writer.stop();
  }

  /** Commits one entry in each interval. Resolves to the state at the end of each. */
  async write(forMs: number): Promise<Point[]> {
    const points: Point[] = [];
    for (const untilMs = this.nowMs + forMs; this.nowMs < untilMs;) {
      this.history.commit();
      for (const member of this.#members) member.apply();
      await this.idle(this.#settings.intervalMs);
      points.push({ index: this.history.last, timeMs: this.nowMs });
    }
    return points;
  }

  async idle(forMs: number): Promise<void> {
    for (const untilMs = this.nowMs + forMs; this.nowMs < untilMs;) {
      // A new writer's first round is due immediately.
      this.#time.advance(0);
      await nextTurn();
      this.#time.advance(this.#settings.intervalMs);
      await nextTurn();
    }
  }

  get generations(): Generation[] {
    return readCatalog([...this.store.objects].map(([name, { length }]) => ({ name, bytes: length })));
  }

  restore(target: Target): ReadState {
    return readPlainChain(this.store.objects, findTarget(this.generations, target));
  }

  /** For each point, whether a restore to its time is `right`, `refused` as ambiguous, or what it reaches instead. */
  outcomes(points: readonly Point[]): string[] {
    const outcomes = points.map(({ index, timeMs }) => {
      try {
        const state = this.restore({ timeMs });
        const isLabelRight = state.timeMs <= timeMs && state.timeMs >= timeMs - this.#settings.intervalMs;
        return state.index === index && isLabelRight ? 'right' : `index ${state.index} at ${state.timeMs} for ${index}`;
      } catch (error) {
        return String(error).includes('is ambiguous') ? 'refused' : String(error);
      }
    });
    return [...new Set(outcomes)].sort();
  }
}
