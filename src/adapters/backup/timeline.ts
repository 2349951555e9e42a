/**
 * Reconstructs from a generation's object names how its writers' clocks ran.
 *
 * Entries are ordered by index, never by time. Each name carries a stamp: a wall-clock reading and the index that was applied then. The
 * stamps are split into segments, each read from one steady clock:
 *
 * - A term has one writer. It compares its wall clock with its monotonic clock, and stores a clock record before the first stamp that
 *   follows a jump. So the time between two stamps of a segment has really passed.
 * - The time between two segments is unverified: downtime looks like a clock that is ahead.
 *
 * Earlier releases wrote no clock records, and repeated their highest time when the clock went back. See legacyJumps().
 */
import { JUMP_TOLERANCE_MS, type ClockRecord, type Stamp } from './clock-records.ts';

export interface Stamped {
  readonly end: Stamp;
}

/** The part of a Generation that has times. Each list is sorted by index. */
export interface TimelineSource {
  readonly snapshots: readonly Stamped[];
  readonly logs: readonly Stamped[];
  readonly clockRecords?: readonly ClockRecord[] | undefined;
}

export interface Segment {
  /** Never empty. Ascending by index, and by time within the tolerance. */
  readonly stamps: readonly Stamp[];
  readonly fromMs: number;
  readonly toMs: number;
  /** How far the clock jumped before this segment. undefined: only the term changed, with a plausible time. */
  readonly jumpMs: number | undefined;
  /** The verified time from the generation's first stamp to this segment's. */
  readonly elapsedBeforeMs: number;
}

export interface Timeline {
  readonly segments: readonly Segment[];
  /** A lower bound for the real time from the first stamp to the last. */
  readonly elapsedMs: number;
  /** When the generation began, on a clock that is not behind the generations that existed then. */
  readonly originMs: number;
  /** A merged log object must end at these indexes, or the timeline would change. */
  readonly anchors: readonly number[];
}

/** A stamp, and the jump that precedes it. */
interface Reading {
  readonly stamp: Stamp;
  readonly jumpMs?: number | undefined;
}

interface OpenSegment {
  stamps: Stamp[];
  readonly jumpMs: number | undefined;
}

/** This many log objects with one time are no coincidence: the writer's clock was behind that time. */
const REPEATS_MIN = 3;

export function timelineOf(source: TimelineSource): Timeline {
  const legacy = legacyJumps(source);
  const readings = readingsOf(source, legacy.jumps);
  const segments: Segment[] = [];
  let elapsedMs = 0;
  for (const { stamps, jumpMs } of split(readings)) {
    const fromMs = (stamps[0] as Stamp).timeMs;
    const toMs = stamps.reduce((latest, { timeMs }) => Math.max(latest, timeMs), fromMs);
    elapsedMs = elapsedAtSuccession(segments, stamps[0] as Stamp) ?? elapsedMs;
    segments.push({ stamps, fromMs, toMs, jumpMs, elapsedBeforeMs: elapsedMs });
    elapsedMs += toMs - fromMs;
  }
  const [first] = readings;
  const originMs = first === undefined ? 0 : first.stamp.timeMs - Math.min(0, first.jumpMs ?? 0);
  const ends = segments.flatMap(({ stamps }) => [stamps[0], stamps.at(-1)] as Stamp[]).map(({ index }) => index);
  return { segments, elapsedMs, originMs, anchors: [...new Set([...ends, ...legacy.anchors])].sort((a, b) => a - b) };
}

/**
 * If `first` begins a term: the verified time until its writer began. Later stamps of the previous term are from a
 * deposed leader, and the new term's segments measure the same time again.
 */
function elapsedAtSuccession(segments: readonly Segment[], first: Stamp | ClockRecord): number | undefined {
  const previousTerm = segments.at(-1)?.stamps[0]?.term;
  if (previousTerm === first.term) return undefined;
  // Without a start record, the new writer's clock agreed with the last stamp that it found.
  const timeMs = 'kind' in first && first.kind === 'start' ? first.previousMs : first.timeMs;
  const begun = segments.filter(({ stamps, fromMs }) => stamps[0]?.term === previousTerm && fromMs <= timeMs);
  const segment = begun.find(({ toMs }) => timeMs <= toMs) ?? begun.at(-1);
  return segment && elapsedWithin(segment, { ...first, timeMs: Math.min(timeMs, segment.toMs) });
}

/** The time of the last stamp by index, which need not be the highest time. */
export function lastTimeMs({ segments }: Timeline): number | undefined {
  return segments.at(-1)?.toMs;
}

/** The time of the last stamp, corrected for a clock that went back: never before the origin plus the verified time. */
export function steadyEndMs(timeline: Timeline): number {
  return Math.max(lastTimeMs(timeline) ?? 0, timeline.originMs + timeline.elapsedMs);
}

/** Verified time from the first stamp until `index` was applied. Errs towards earlier if no stamp has that index. */
export function elapsedAtIndex({ segments }: Timeline, index: number): number {
  let elapsedMs = 0;
  for (const segment of segments) {
    for (const stamp of segment.stamps) {
      if (stamp.index > index) return elapsedMs;
      elapsedMs = elapsedWithin(segment, stamp);
      if (stamp.index === index) return elapsedMs;
    }
  }
  return elapsedMs;
}

/** Verified time from the first stamp to an object's. Errs towards later, so the object looks younger. */
export function elapsedAtObject(timeline: Timeline, { end }: Stamped): number {
  const segment = timeline.segments.find(({ stamps }) => stamps.includes(end));
  if (segment !== undefined) return elapsedWithin(segment, end);
  // The stamp was left out. A snapshot at the index of a jump may be from either side: count it for the later one.
  const later = timeline.segments.findLast(({ stamps }) => (stamps[0] as Stamp).index <= end.index);
  if (later === undefined) return 0;
  const isOnItsClock = later.stamps[0]?.index === end.index && end.timeMs >= later.fromMs && end.timeMs <= later.toMs;
  if (isOnItsClock) return elapsedWithin(later, end);
  const next = later.stamps.find(({ index }) => index > end.index);
  return elapsedWithin(later, next ?? (later.stamps.at(-1) as Stamp));
}

function elapsedWithin({ elapsedBeforeMs, fromMs }: Segment, { timeMs }: Stamp): number {
  return elapsedBeforeMs + Math.max(0, timeMs - fromMs);
}

/** In the order in which they were taken. */
function readingsOf(source: TimelineSource, legacy: ReadonlyMap<Stamp, number>): Reading[] {
  const { snapshots, logs, clockRecords = [] } = source;
  // An object at the index of a jump may be from either side of it. The record has the times of both sides.
  const jumpIndexes = new Set(clockRecords.filter(({ kind }) => kind === 'jump').map(({ index }) => index));
  const objects = [...snapshots, ...logs].map(({ end }) => end).filter(({ index }) => !jumpIndexes.has(index));
  const rank = (stamp: Stamp | ClockRecord): number => {
    if (!('kind' in stamp)) return stamp.timeMs;
    if (stamp.kind === 'start') return -1;
    return jumpIndexes.has(stamp.index) ? stamp.sequence : stamp.timeMs;
  };
  const all: (Stamp | ClockRecord)[] = [...objects, ...clockRecords];
  all.sort((a, b) => a.index - b.index || rank(a) - rank(b));
  const readings: Reading[] = [];
  for (const stamp of all) {
    if (!('kind' in stamp) || stamp.kind === 'idle') {
      readings.push({ stamp, jumpMs: legacy.get(stamp) });
      continue;
    }
    if (stamp.kind === 'jump') {
      // The entry was applied before any idle record at its index was written.
      const at = readings.findLastIndex((each) => each.stamp.index < stamp.index || each.jumpMs !== undefined) + 1;
      readings.splice(at, 0, { stamp: { ...stamp, timeMs: stamp.sinceMs } });
      readings.push({ stamp: { ...stamp, timeMs: stamp.previousMs } });
    }
    readings.push({ stamp, jumpMs: stamp.timeMs - stamp.previousMs });
  }
  return readings;
}

function split(readings: readonly Reading[]): OpenSegment[] {
  const segments: OpenSegment[] = [];
  for (const { stamp, jumpMs } of readings) {
    const segment = segments.at(-1);
    const [first, last] = [segment?.stamps[0], segment?.stamps.at(-1)];
    if (segment === undefined || first === undefined || last === undefined) {
      segments.push({ stamps: [stamp], jumpMs });
      continue;
    }
    const stepMs = stamp.timeMs - last.timeMs;
    const isBack = stepMs < -JUMP_TOLERANCE_MS;
    if (stamp.term === last.term && !isBack && jumpMs === undefined) {
      segment.stamps.push(stamp);
    } else if (stamp.term !== last.term && first.timeMs <= stamp.timeMs && (jumpMs ?? 0) >= 0) {
      // The new writer's clock was not behind the backup, so any later times are from a deposed leader that was still writing.
      segment.stamps = segment.stamps.filter(({ timeMs }) => timeMs <= stamp.timeMs);
      segments.push({ stamps: [stamp], jumpMs });
    } else {
      segments.push({ stamps: [stamp], jumpMs: jumpMs ?? (isBack ? stepMs : undefined) });
    }
  }
  return segments;
}

/**
 * Finds the jumps that an earlier release hid. It repeated its highest time until the clock had caught up, so the times of a run of equal
 * stamps are unknown. If the clock had jumped ahead before, that jump is most likely the largest step between two stamps.
 */
function legacyJumps({ snapshots, logs }: TimelineSource): { jumps: Map<Stamp, number>; anchors: number[] } {
  const jumps = new Map<Stamp, number>();
  const anchors: number[] = [];
  const logEnds = new Set(logs.map(({ end }) => end));
  const stamps = [...snapshots.map(({ end }) => end), ...logEnds];
  stamps.sort((a, b) => a.index - b.index || a.timeMs - b.timeMs);
  let largest: { stamp: Stamp; stepMs: number } | undefined;
  let repeats = new Set<number>();
  let previous: Stamp | undefined;
  for (const stamp of stamps) {
    const stepMs = stamp.timeMs - (previous ?? stamp).timeMs;
    previous = stamp;
    if (stepMs !== 0) {
      if (repeats.size >= REPEATS_MIN) jumps.set(stamp, stepMs);
      else if (stepMs > (largest?.stepMs ?? JUMP_TOLERANCE_MS)) largest = { stamp, stepMs };
      repeats = new Set();
    }
    if (!logEnds.has(stamp) || repeats.has(stamp.index) || repeats.add(stamp.index).size !== REPEATS_MIN) continue;
    anchors.push(...repeats);
    if (largest !== undefined) jumps.set(largest.stamp, largest.stepMs);
    largest = undefined;
  }
  return { jumps, anchors };
}
