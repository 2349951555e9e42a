/** Finds the entry that was the last applied one at a wall-clock time, or the reason why a clock jump leaves that open. */
import { JUMP_TOLERANCE_MS, type Stamp } from './clock-records.ts';
import type { Segment, Timeline } from './timeline.ts';

const HOUR_MS = 3600 * 1000;
/** An idle writer stores a stamp every hour. Later than this after its last stamp, it was not running. */
export const IDLE_MS_MAX = 2 * HOUR_MS;
/** A jump that is undone within this time was an error. One that lasts longer counts as a constant offset. */
const EXCURSION_MS_MAX = 24 * HOUR_MS;

export interface Located {
  readonly kind: 'located';
  /** The last stamp at or before the time. */
  readonly known: Stamp;
  /** The stamp that follows on the same clock. The entries up to it are selected by their own times. */
  readonly next: Stamp | undefined;
  /** The time is later than the generation's last stamp. */
  readonly isAfterEnd: boolean;
  /** The segment that the time belongs to. */
  readonly segment: Segment;
}

export interface Undecided {
  /** `ambiguous`: the clock showed the time twice, or while it was wrong. `skipped`: the clock jumped over the time. */
  readonly kind: 'ambiguous' | 'skipped';
}

/** The period without stamps that contains the wanted time. */
interface Gap {
  /** The position of the segment before the gap. */
  readonly at: number;
  readonly fromMs: number;
  /** Infinity after the last segment. */
  readonly toMs: number;
  /** The wanted time. */
  readonly timeMs: number;
}

/** undefined: the time is before the generation's first stamp. */
export function locateTime(timeline: Timeline, timeMs: number): Located | Undecided | undefined {
  const { segments } = timeline;
  const at = segments.findIndex(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs);
  if (at === -1) return locateBetween(timeline, timeMs);
  let hasJumped = false;
  let chosen = at;
  for (let later = at + 1; later < segments.length; later++) {
    const { jumpMs, fromMs, toMs } = segments[later] as Segment;
    hasJumped ||= jumpMs !== undefined;
    const isCovered = fromMs <= timeMs && timeMs <= toMs;
    const mayBeIdle = precedesGap(segments, later, timeMs) && timeMs - toMs <= IDLE_MS_MAX;
    if (hasJumped && (isCovered || mayBeIdle)) return { kind: 'ambiguous' };
    if (isCovered) chosen = later;
  }
  return excursions(segments).has(chosen) ? { kind: 'ambiguous' } : located(segments, chosen, timeMs);
}

/** For a time that no segment covers: the cluster was idle or down then, unless a clock was wrong. */
function locateBetween(timeline: Timeline, timeMs: number): Located | Undecided | undefined {
  const { segments } = timeline;
  const candidates = [...segments.keys()].filter((at) => precedesGap(segments, at, timeMs));
  const at = candidates.at(-1);
  if (at === undefined) {
    const startMs = (segments[0]?.fromMs ?? Infinity) - JUMP_TOLERANCE_MS;
    return segments.some(({ fromMs }) => fromMs < Math.max(startMs, timeMs)) ? { kind: 'skipped' } : undefined;
  }
  const gap = { at, timeMs, fromMs: (segments[at] as Segment).toMs, toMs: segments[at + 1]?.fromMs ?? Infinity };
  const wrong = excursions(segments);
  const isAmbiguous =
    (candidates.length > 1 && !mayBeIdleIn(gap)) ||
    wrong.has(at) ||
    wrong.has(at + 1) ||
    laterClockContradicts(segments, gap) ||
    segments.slice(0, at).some((_, earlier) => !wrong.has(earlier) && earlierClockContradicts(timeline, earlier, gap));
  return isAmbiguous ? { kind: 'ambiguous' } : located(segments, at, timeMs);
}

/** Whether the writer may still have been running at the wanted time, without a stamp. */
function mayBeIdleIn({ timeMs, fromMs }: Gap): boolean {
  return timeMs - fromMs <= IDLE_MS_MAX;
}

/**
 * Whether the clock was later set back into the gap, so that the gap may have ended before the wanted time.
 *
 * Example: the gap lasts from 10:00 to 14:00, and the wanted time is 11:00. At 15:00 the clock is set back to 11:30. By
 * that clock, the gap ended at 10:30.
 */
function laterClockContradicts(segments: readonly Segment[], gap: Gap): boolean {
  return segments.slice(gap.at + 2).some(({ fromMs }) => fromMs > gap.timeMs && fromMs < gap.toMs - JUMP_TOLERANCE_MS);
}

/**
 * Whether the wanted time may refer to the clock of an earlier segment, which was ahead of the gap's clock.
 *
 * In the examples, the earlier segment lasts from 12:00 to 13:00. The clock is then set back to 06:00, and the gap begins
 * at 07:00.
 */
function earlierClockContradicts({ segments, elapsedMs }: Timeline, at: number, gap: Gap): boolean {
  const earlier = segments[at] as Segment;
  const { timeMs } = gap;
  const wasAhead = earlier.toMs > gap.fromMs + JUMP_TOLERANCE_MS;
  if (!wasAhead) return false;
  // A time before the earlier segment refers to the gap's clock only if it is near that clock's stamps, and far from the
  // earlier ones. 08:00 does, but 09:30 and 11:00 do not.
  if (timeMs < earlier.fromMs) return earlier.fromMs - timeMs <= IDLE_MS_MAX || !mayBeIdleIn(gap);
  if (timeMs <= earlier.toMs) return false;
  // By the earlier clock, the entries that followed were committed from 13:00 to 14:00. So 13:30 is among them, and 15:00
  // is after them all. If the gap has an end, its length is unverified, and the later entries have no such bound.
  const followingMs = elapsedMs - (segments[at + 1] as Segment).elapsedBeforeMs;
  return gap.toMs < Infinity || timeMs <= earlier.toMs + followingMs;
}

/** Whether the time lies after this segment and before the next, with no jump between them. */
function precedesGap(segments: readonly Segment[], at: number, timeMs: number): boolean {
  const next = segments[at + 1];
  if ((segments[at] as Segment).toMs >= timeMs) return false;
  return next === undefined || (next.jumpMs === undefined && timeMs < next.fromMs);
}

function located(segments: readonly Segment[], at: number, timeMs: number): Located {
  const segment = segments[at] as Segment;
  const following = segments[at + 1];
  const position = segment.stamps.findLastIndex((stamp) => stamp.timeMs <= timeMs);
  // An earlier release merged objects across terms, so the next term's first object may begin with entries of this one.
  const next = segment.stamps[position + 1] ?? (following?.jumpMs === undefined ? following?.stamps[0] : undefined);
  const isAfterEnd = following === undefined && timeMs > segment.toMs;
  return { kind: 'located', known: segment.stamps[position] as Stamp, next, isAfterEnd, segment };
}

/** The positions of the segments between a jump and later ones that undo at least half of it. */
function excursions(segments: readonly Segment[]): Set<number> {
  const found = new Set<number>();
  for (let from = 0; from < segments.length; from++) {
    const { jumpMs, elapsedBeforeMs } = segments[from] as Segment;
    if (jumpMs === undefined) continue;
    let offsetMs = jumpMs;
    for (let to = from + 1; to < segments.length; to++) {
      const later = segments[to] as Segment;
      if (later.elapsedBeforeMs - elapsedBeforeMs > EXCURSION_MS_MAX) break;
      offsetMs += later.jumpMs ?? 0;
      if (Math.abs(offsetMs) > Math.abs(jumpMs) / 2) continue;
      for (let at = from; at < to; at++) found.add(at);
      // The jump that ends an excursion does not begin another.
      from = to;
      break;
    }
  }
  return found;
}
