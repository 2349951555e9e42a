/** Finds where a new leader continues the backup: after its cluster's last writer, or in a new generation. */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { GenerationAge } from './ages.ts';
import { lastRestorePoint, newestChain, type Generation } from './catalog.ts';
import { JUMP_TOLERANCE_MS } from './clock-records.ts';
import type { AppliedPoint, BackedUpMember } from './member-log.ts';
import { generationTag, generationText, type GenerationName, type RestorePoint } from './names.ts';
import type { Own, OwnHistory } from './own-history.ts';
import { StampClock, type Predecessor } from './stamp-clock.ts';
import { lastTimeMs, timelineOf } from './timeline.ts';

/** The writer's view of the backup during one term. */
export interface BackupPosition {
  /** After a later term has begun, another member may have written, also to another generation. */
  readonly term: number;
  readonly generation: GenerationName;
  readonly stamps: StampClock;
  /** Up to where the backup is written. undefined: a snapshot must come next. */
  end: RestorePoint | undefined;
  /** Monotonic time since which no object was stamped with the index of `end`. */
  endSeenMs: number;
  /** The newest snapshot, if the log follows it intact and without a gap. */
  base: BaseSnapshot | undefined;
  /** The size of the log after `base`. */
  logBytes: number;
  /** The name of the history record, if this member began the generation. */
  readonly record?: string;
  /** The name of the last log object that this member wrote. */
  lastLog?: string;
  /** This member has stored the cluster's origin in the generation. */
  hasOrigin?: boolean;
  /** This member has recorded that it writes in `term`. */
  hasWriter?: boolean;
  /** Set once a later term has begun: the last state of `term`, beyond which this writer must not stamp. */
  final?: AppliedPoint & Pick<RestorePoint, 'mark'>;
}

export interface BaseSnapshot {
  readonly name: string;
  readonly index: number;
  readonly timeMs: number;
  /** The same time on the monotonic clock, or a later one. */
  readonly monotonicMs: number;
  readonly bytes: number;
}

export interface PositionFinderDeps {
  readonly keyId: string;
  readonly member: BackedUpMember;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly randomHex: (digits: number) => string;
  readonly history: OwnHistory;
}

/** Enough for a leader change at the shortest backup interval. */
const SAMPLES_MAX = 256;

export class PositionFinder {
  readonly #deps: PositionFinderDeps;
  /** The generation of the last position. */
  #lastGeneration = '';
  /** The last monotonic time at which each index was still the applied one. Ascending. */
  readonly #samples: { readonly index: number; readonly term: number; readonly atMs: number }[] = [];

  constructor(deps: PositionFinderDeps) {
    this.#deps = deps;
  }

  /** Call periodically, also on followers: the samples reveal at a leader change that this member's clock is ahead of the last writer's. */
  sample(): void {
    const { index, term } = this.#deps.member.applied();
    if (this.#samples.at(-1)?.index === index) this.#samples.pop();
    this.#samples.push({ index, term, atMs: this.#deps.clock.monotonicMs() });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
  }

  /** `generations`: a listing taken while this member led in `term`. undefined: it no longer does. */
  async find(generations: readonly Generation[], term: number): Promise<BackupPosition | undefined> {
    const { member, history, keyId } = this.#deps;
    // Catch up first: a deposed leader would mistake its successor's objects for another cluster's backup.
    await member.catchUp();
    if (member.applied().term !== term) return undefined;
    const own = await history.claim(generations);
    // After a long pause, the log may not reach back to the mark of the generation that this member wrote last.
    const resumed = own?.history.newest;
    const canResume = resumed?.name.key === keyId && (own?.isProven === true || resumed.text === this.#lastGeneration);
    if (member.applied().term !== term) return undefined;
    const position = canResume ? this.#resume(resumed, term) : await this.#begin(generations, own, term);
    if (position !== undefined) this.#lastGeneration = generationText(position.generation);
    return position;
  }

  #resume(generation: Generation, term: number): BackupPosition {
    const { member, clock, logger } = this.#deps;
    const end = lastRestorePoint(generation) as RestorePoint;
    logger.info('going on with the backup', { generation: generation.text, from: end.index });
    const nowMs = clock.monotonicMs();
    const age = GenerationAge.own(generation);
    const chain = newestChain(generation);
    let base: BaseSnapshot | undefined;
    if (chain?.end.index === end.index) {
      const { name, bytes, end: taken } = chain.snapshot;
      base = { name, bytes, index: taken.index, timeMs: taken.timeMs, monotonicMs: nowMs - age.of(chain.snapshot) };
    }
    const timeMs = lastTimeMs(age.timeline) ?? end.timeMs;
    const elapsedMsMax = nowMs - this.#lastSeenBeforeMs(end);
    const latestMs = timeMs + elapsedMsMax + JUMP_TOLERANCE_MS;
    const predecessor: Predecessor = { timeMs, earliestMs: timeMs - JUMP_TOLERANCE_MS, latestMs };
    return {
      term,
      generation: generation.name,
      stamps: new StampClock(clock, member.applied(), predecessor),
      end,
      endSeenMs: nowMs,
      base,
      logBytes: chain?.logs.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0,
    };
  }

  /** A monotonic time at which `end` was not committed yet, unless this member lagged while it was applying entries. */
  #lastSeenBeforeMs(end: RestorePoint): number {
    const at = this.#samples.findLastIndex(({ index }) => index < end.index);
    // If the next entries came only with a later term, this member may have been cut off from the leader that committed them.
    const wasFollowing = this.#samples[at + 1]?.term === end.term;
    return this.#samples[wasFollowing ? at : at - 1]?.atMs ?? -Infinity;
  }

  async #begin(
    generations: readonly Generation[],
    own: Own | undefined,
    term: number,
  ): Promise<BackupPosition | undefined> {
    const { keyId, member, clock, logger, randomHex, history } = this.#deps;
    const generation = {
      number: nextNumber(generations),
      tag: generationTag(member.clusterId, randomHex(4)),
      key: keyId,
    };
    const record = await history.begin(generationText(generation), own, generations);
    if (member.applied().term !== term) return undefined;
    logger.info('beginning a backup', { generation: generationText(generation) });
    // If an earlier generation ends in the future, a start record makes this one the newer all the same.
    const timeMs = generations.reduce(
      (latest, before) => Math.max(latest, lastRestorePoint(before)?.timeMs ?? 0, lastTimeMs(timelineOf(before)) ?? 0),
      0,
    );
    const stamps = new StampClock(clock, member.applied(), { timeMs, earliestMs: timeMs, latestMs: Infinity });
    return { term, generation, record, stamps, end: undefined, endSeenMs: 0, base: undefined, logBytes: 0 };
  }
}

/** A leader that was deposed before its first upload has left only its history record. */
function nextNumber(generations: readonly Generation[]): number {
  return (generations.findLast((generation) => lastRestorePoint(generation) !== undefined)?.name.number ?? 0) + 1;
}
