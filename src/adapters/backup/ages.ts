/** Lower bounds for the ages of a backup's objects. They rest on time that a monotonic clock has confirmed, so no clock jump inflates them. */
import {
  elapsedAtIndex,
  elapsedAtObject,
  steadyEndMs,
  timelineOf,
  type Stamped,
  type Timeline,
  type TimelineSource,
} from './timeline.ts';

/** What the running writer has measured itself: every object of its generation that ends at `index` is at least `agoMs` old. */
export interface Observation {
  readonly index: number;
  readonly agoMs: number;
  /** The writer's term. */
  readonly term: number;
}

export class GenerationAge {
  readonly timeline: Timeline;
  /** The verified time from the first stamp until now. */
  readonly startAgeMs: number;
  /** The age of the last stamp. */
  readonly endAgeMs: number;

  private constructor(timeline: Timeline, startAgeMs: number, endAgeMs = startAgeMs - timeline.elapsedMs) {
    this.timeline = timeline;
    this.startAgeMs = startAgeMs;
    this.endAgeMs = endAgeMs;
  }

  /** For the generation that the caller writes. */
  static own(generation: TimelineSource, observed?: Observation): GenerationAge {
    const timeline = timelineOf(generation);
    // A deposed writer's measurement spans the gap before the next term. The timeline omits that gap, so later objects would look older.
    const isCurrent =
      observed !== undefined && timeline.segments.every(({ stamps }) => (stamps[0]?.term ?? 0) <= observed.term);
    const observedMs = isCurrent ? elapsedAtIndex(timeline, observed.index) + observed.agoMs : 0;
    return new GenerationAge(timeline, Math.max(timeline.elapsedMs, observedMs));
  }

  /** A generation that ended before a later one began is at least as old as that one. One that kept running is younger by the overlap. */
  static before(generation: TimelineSource, later: readonly GenerationAge[]): GenerationAge {
    const timeline = timelineOf(generation);
    const endMs = steadyEndMs(timeline);
    const endAgeMs = later.reduce(
      (oldest, other) => Math.max(oldest, other.startAgeMs - Math.max(0, endMs - other.timeline.originMs)),
      0,
    );
    // A deposed leader may have stamped the last index after its successor began. A successor's clock that is ahead hides
    // that overlap, which would then count twice.
    const lastIndex = timeline.segments.at(-1)?.stamps.at(-1)?.index ?? 0;
    const startAgeMs = Math.max(timeline.elapsedMs, endAgeMs + elapsedAtIndex(timeline, lastIndex - 1));
    return new GenerationAge(timeline, startAgeMs, endAgeMs);
  }

  of(object: Stamped): number {
    return Math.max(this.endAgeMs, this.startAgeMs - elapsedAtObject(this.timeline, object));
  }
}
