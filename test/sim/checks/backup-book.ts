/**
 * Checks a run's backup against the true (virtual) time: nothing within the retention period is lost, and no restore
 * point is mislabelled.
 */
import { readCatalog, type Chain, type Generation } from '#adapters/backup/catalog.ts';
import { JUMP_TOLERANCE_MS, parseClockRecord, type Stamp } from '#adapters/backup/clock-records.ts';
import type { HistoryRecord } from '#adapters/backup/history-records.ts';
import { parseObjectName, type ObjectName } from '#adapters/backup/names.ts';
import { findTarget, TargetError } from '#adapters/backup/target.ts';
import type { Random } from '#core/base/random.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { readPlainChain, type ReadState } from '../../support/plain-backup.ts';
import type { SimWorld } from '../world/sim-world.ts';
import { require } from '../world/violation.ts';

/** Counts of the situations that a run exercised. */
export interface BackupCounts {
  jumpRecords: number;
  startRecords: number;
  /** Removals after which some index was no longer restorable. */
  expiries: number;
  restores: number;
  /** Restores whose chain passes a time later than the requested one. */
  restoresAcrossJumps: number;
  refusals: number;
}

/** A log object that the leader of the newest term wrote. */
interface Written extends Stamp {
  readonly name: string;
  readonly trueMs: number;
  /** It became part of a chain. */
  wasRestorable: boolean;
}

/** The writer's clock and the true time before the writer waited for its WAL, and the end of that WAL afterwards. */
export interface Upload {
  readonly awaitedIndex: number;
  readonly wallMs: number;
  readonly nowMs: number;
  readonly durableIndex: number;
}

type Range = readonly [from: number, to: number];

/** Clocks that differ by less than the tolerance are indistinguishable. */
const SLACK_MS = JUMP_TOLERANCE_MS;
/** Stamps are whole milliseconds. */
const ROUNDING_MS = 10;
const PROBES = 3;

export class BackupBook {
  readonly counts: BackupCounts = {
    jumpRecords: 0,
    startRecords: 0,
    expiries: 0,
    restores: 0,
    restoresAcrossJumps: 0,
    refusals: 0,
  };
  readonly #world: SimWorld;
  readonly #objects: ReadonlyMap<string, Uint8Array>;
  readonly #keepMs: number;
  readonly #epochMs: number;
  /** When each index was first applied. */
  readonly #appliedMs: number[] = [];
  #term = 0;
  #written: Written[] = [];
  /** The first object of each term. */
  readonly #termStarts: Stamp[] = [];
  readonly #jumpIndexes = new Set<number>();
  /** `index@time` of everything that a writer's clock has shown for an index. */
  readonly #labels = new Set<string>();
  /** Some writer's clock was wrong when it wrote. */
  #wasClockWrong = false;
  #restorable: readonly Range[] = [];

  constructor(world: SimWorld, objects: ReadonlyMap<string, Uint8Array>, rules: { keepMs: number; epochMs: number }) {
    this.#world = world;
    this.#objects = objects;
    this.#keepMs = rules.keepMs;
    this.#epochMs = rules.epochMs;
  }

  /** Call after the model has seen the entry. */
  applied({ index, term }: Entry): void {
    if (this.#appliedMs.length > this.#world.log.reference.index) return;
    while (this.#appliedMs.length <= index) this.#appliedMs.push(this.#world.nowMs);
    this.#term = term;
  }

  /** A member records a generation's history. */
  recording(name: string, { began }: HistoryRecord): void {
    this.#world.line(`the backup gets ${name}`);
    require(began !== 'forked', 'backup refuses', () => `${name} is written, although the run has one log`);
  }

  /** A writer begins to write an object. */
  writing(name: string, { wallMs, nowMs, durableIndex }: Upload): void {
    this.#world.line(`the backup gets ${name}`);
    this.#wasClockWrong ||= Math.abs(wallMs - this.#epochMs - nowMs) > 1;
    const record = parseClockRecord(name)?.record;
    if (record !== undefined) {
      const times = record.kind === 'jump' ? [record.sinceMs, record.previousMs] : [];
      for (const timeMs of [record.timeMs, ...times]) this.#labels.add(`${record.index}@${timeMs}`);
      if (record.kind === 'jump') this.#jumpIndexes.add(record.index);
      if (record.kind !== 'idle') this.counts[`${record.kind}Records`]++;
      return;
    }
    const object = parseObjectName(name) as ObjectName;
    const { end } = object;
    require(end.index <= durableIndex, 'ahead of the WAL', () => `${name} is written at durable index ${durableIndex}`);
    require(end.timeMs === wallMs, 'backup mislabelled', () => `${name} is written while the clock shows ${wallMs}`);
    this.#labels.add(`${end.index}@${end.timeMs}`);
    if (!this.#termStarts.some(({ term }) => term === end.term)) this.#termStarts.push(end);
    if (object.kind !== 'log') return;
    // After a lost response, the next object repeats the entries with its own, later time.
    this.#written = this.#written.filter(({ index }) => index < object.first || index > end.index);
    if (end.term === this.#term) this.#written.push({ ...end, name, trueMs: nowMs, wasRestorable: false });
  }

  /** Every state that was restorable at the last call, and was current within the retention period, still is. */
  checkRetention(): void {
    const restorable = this.#catalog().flatMap(rangesOf);
    const keptFromMs = this.#world.nowMs - this.#keepMs;
    let hasExpired = false;
    for (const [from, to] of this.#restorable) {
      for (let index = from; index <= to; index++) {
        if (holds(restorable, index)) continue;
        hasExpired = true;
        const replacedMs = this.#appliedMs[index + 1] ?? Infinity;
        require(replacedMs <= keptFromMs + ROUNDING_MS, 'backup history lost', () => {
          return `index ${index} is gone, although it was the state until ${replacedMs} ms`;
        });
      }
    }
    if (hasExpired) this.counts.expiries++;
    this.#restorable = restorable;
  }

  /** Restores to times that a writer's clock showed within the retention period, and to the newest state. */
  checkRestorePoints(random: Random): void {
    const generations = this.#catalog();
    for (const generation of generations) {
      const ranges = rangesOf(generation);
      // An object that ends at the first snapshot's index is in no chain, and its time expires with it.
      const chained = generation.logs.filter(({ end }) =>
        ranges.some(([from, to]) => from < end.index && end.index <= to),
      );
      const names = new Set(chained.map(({ name }) => name));
      for (const written of this.#written) written.wasRestorable ||= names.has(written.name);
    }
    const stored = this.#written.filter(({ wasRestorable }) => wasRestorable);
    const newest = stored.findLast(({ trueMs }) => trueMs < this.#world.nowMs - SLACK_MS);
    if (newest === undefined) return;
    const { end } = findTarget(generations, {});
    require(end.index >= newest.index, 'backup stale', () => `the newest state is ${end.index}, before ${newest.name}`);
    const keptFromMs = this.#world.nowMs - this.#keepMs + SLACK_MS;
    // At the index of a jump, the record's times count instead of the object's.
    const kept = stored.filter(({ trueMs, index }) => trueMs > keptFromMs && !this.#jumpIndexes.has(index));
    for (let left = kept.length === 0 ? 0 : PROBES; left > 0; left--) {
      this.#probe(generations, kept[random.below(kept.length)] as Written, stored);
    }
  }

  #probe(generations: readonly Generation[], asked: Written, stored: readonly Written[]): void {
    // A leader change can hide an offset between two clocks: the next writer's times then begin as if no time had passed.
    const continuesAt = ({ term, timeMs }: Stamp): boolean =>
      term > asked.term && timeMs <= asked.timeMs && timeMs >= asked.timeMs - SLACK_MS;
    if (this.#wasClockWrong && this.#termStarts.some(continuesAt)) return;
    const state = this.#restore(generations, asked);
    if (state === undefined) return;
    const { index, timeMs, entries } = state;
    const problem = (): string => `a restore to the time of ${asked.name} reaches index ${index} at ${timeMs}`;
    const { reference } = this.#world.log;
    require(entries.every((entry) => reference.knows(entry) === true), 'backup altered', problem);
    require(timeMs <= asked.timeMs && this.#labels.has(`${index}@${timeMs}`), 'backup mislabelled', problem);
    const oldestAllowed = stored.findLast(({ trueMs }) => trueMs <= asked.trueMs - SLACK_MS)?.index ?? 0;
    const isTooNew = (this.#appliedMs[index] ?? Infinity) > asked.trueMs + SLACK_MS;
    // A snapshot of a later entry can be taken within the same millisecond.
    const isAsked = index === asked.index || (index > asked.index && timeMs === asked.timeMs);
    const isRight = this.#wasClockWrong ? index >= oldestAllowed && !isTooNew : isAsked;
    require(isRight, 'backup mislabelled', problem);
  }

  /** Returns undefined if the restore is refused, which is allowed only if a clock was wrong. */
  #restore(generations: readonly Generation[], { name, timeMs }: Written): ReadState | undefined {
    let chain: Chain;
    try {
      chain = findTarget(generations, { timeMs });
    } catch (error) {
      if (!(error instanceof TargetError)) throw error;
      const isExcused = this.#wasClockWrong && error.message.includes('is ambiguous');
      require(isExcused, 'backup refuses', () => `the time of ${name}: ${error.message}`);
      this.counts.refusals++;
      return undefined;
    }
    this.counts.restores++;
    if (chain.logs.slice(0, -1).some(({ end }) => end.timeMs > timeMs)) this.counts.restoresAcrossJumps++;
    return readPlainChain(this.#objects, chain);
  }

  /** A leader that has never seen its cluster's objects begins a second history, until a peer links the two. The times are checked as after that. */
  #catalog(): Generation[] {
    const listed = readCatalog([...this.#objects].map(([name, { length }]) => ({ name, bytes: length })));
    return listed.map((generation) => ({ ...generation, historyRecords: [{ name: '', id: 'one', began: 'empty' }] }));
  }
}

/** The indexes that each snapshot and the log after it can restore. */
function rangesOf({ snapshots, logs }: Generation): Range[] {
  return snapshots.map(({ end: { index } }) => [
    index,
    logs.reduce((to, { first, end }) => (first <= to + 1 ? Math.max(to, end.index) : to), index),
  ]);
}

function holds(ranges: readonly Range[], index: number): boolean {
  return ranges.some(([from, to]) => from <= index && index <= to);
}
