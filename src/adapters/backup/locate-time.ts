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
function locateBetween({ segments, elapsedMs }: Timeline, timeMs: number): Located | Undecided | undefined {
  const candidates = [...segments.keys()].filter((at) => precedesGap(segments, at, timeMs));
  const at = candidates.at(-1);
  if (at === undefined) {
    const startMs = (segments[0]?.fromMs ?? Infinity) - JUMP_TOLERANCE_MS;
    return segments.some(({ fromMs }) => fromMs < Math.max(startMs, timeMs)) ? { kind: 'skipped' } : undefined;
  }
  const { toMs } = segments[at] as Segment;
  if (candidates.length > 1 && timeMs - toMs > IDLE_MS_MAX) return { kind: 'ambiguous' };
  const wrong = excursions(segments);
  const nextMs = segments[at + 1]?.fromMs ?? Infinity;
  const contradicts = (other: Segment, i: number): boolean => {
    // A later clock says that the segment after the gap began earlier, perhaps before the time.
    if (i > at + 1) return other.fromMs > timeMs && other.fromMs < nextMs - JUMP_TOLERANCE_MS;
    if (i >= at || wrong.has(i) || other.toMs <= toMs + JUMP_TOLERANCE_MS) return false;
    // On an earlier clock, the time precedes what the backup holds. The later clock counts only if the time is near it and far from the earlier one.
    if (timeMs < other.fromMs) return other.fromMs - timeMs <= IDLE_MS_MAX || timeMs - toMs > IDLE_MS_MAX;
    // On an earlier clock, the entries that followed it were committed around the time.
    const followingMs = elapsedMs - (segments[i + 1] as Segment).elapsedBeforeMs;
    return other.toMs < timeMs && (nextMs < Infinity || timeMs <= other.toMs + followingMs);
  };
  if (wrong.has(at) || wrong.has(at + 1) || segments.some(contradicts)) return { kind: 'ambiguous' };
  return located(segments, at, timeMs);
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
