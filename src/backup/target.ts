/** Selects the objects that restore a requested revision or point in time. */
import {
  chainFrom,
  continues,
  latestChain,
  newestChain,
  newestOf,
  type Chain,
  type Generation,
  type StoredLog,
  type StoredSnapshot,
} from './catalog.ts';
import { JUMP_TOLERANCE_MS, type Stamp } from './clock-records.ts';
import { IDLE_MS_MAX, locateTime, type Located, type Undecided } from './locate-time.ts';
import { haveSameCluster } from './names.ts';
import { lastTimeMs, timelineOf, type Segment, type Timeline } from './timeline.ts';

/** At most one of `revision` and `timeMs` is set. With neither, the target is the newest state. */
export interface Target {
  readonly revision?: number | undefined;
  readonly timeMs?: number | undefined;
  /** A generation's name or a prefix of it. If absent, findTarget() chooses the generation. */
  readonly generation?: string | undefined;
}

/** The backup does not hold the target, or a clock jump makes the target's time ambiguous. */
export class TargetError extends Error {
  override readonly name = 'TargetError';
}

/** What one generation holds for a time. */
interface TimeMatch {
  readonly generation: Generation;
  readonly timeline: Timeline;
  readonly kind: (Located | Undecided)['kind'];
  /** Set if the kind is `located`. */
  readonly chain?: Chain;
  /** The last stamp at or before the time. Set if the kind is `located`. */
  readonly known?: Stamp;
  /** The chain holds every entry up to the time, and the generation goes on after it. */
  readonly isCovered?: boolean;
}

/** An error message lists at most this many clock segments. */
const SEGMENTS_SHOWN = 4;

/**
 * The newest state need not be in the highest-numbered generation, which may be a test restore while the cluster itself went on. A revision
 * or a time is taken from the highest-numbered generation that has it.
 */
export function findTarget(generations: readonly Generation[], target: Target): Chain {
  const { generation: wanted = '', revision, timeMs } = target;
  const named = generations.filter(({ text }) => text.startsWith(wanted));
  if (named.every(({ snapshots }) => snapshots.length === 0)) {
    throw new TargetError(whyNone(generations, named, wanted));
  }
  let chain: Chain | undefined;
  if (revision === undefined && timeMs !== undefined) {
    chain = findTime(named, timeMs);
  } else {
    const chains = named.flatMap((generation) => chainIn(generation, target) ?? []);
    chain = revision === undefined ? latestChain(chains) : chains.at(-1);
  }
  if (chain !== undefined) return chain;
  throw new TargetError(`the backup does not hold ${textOf(target)}; quorate backups shows what it holds`);
}

function findTime(generations: readonly Generation[], timeMs: number): Chain | undefined {
  const found = generations.flatMap((generation) => matchTime(generation, timeMs) ?? []);
  const isOnClock = ({ timeline }: TimeMatch): boolean =>
    timeline.segments.some(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs);
  const wasRunning = ({ kind, timeline }: TimeMatch): boolean =>
    kind === 'located' && timeMs <= (lastTimeMs(timeline) ?? 0) + IDLE_MS_MAX;
  const all = found.filter((match) => isOnClock(match) || !found.some((other) => hasOvertaken(other, match)));
  // A gap between two of a generation's times says nothing once its successor was running.
  const isSuperseded = (match: TimeMatch, at: number): boolean =>
    all.slice(at + 1).some((later) => wasRunning(later) && newestOf([match, later]) === later);
  const matches = all.filter((match, at) => isOnClock(match) || !isSuperseded(match, at));
  const isCovering = ({ kind, isCovered }: TimeMatch): boolean => kind === 'ambiguous' || isCovered === true;
  for (const earlier of matches.filter((match) => isCovering(match) || isOnClock(match))) {
    const endedBefore = isOnClock(earlier) && (lastTimeMs(earlier.timeline) ?? 0) < timeMs;
    const rival = matches.slice(matches.indexOf(earlier) + 1).find((later) => {
      if (earlier.kind === 'ambiguous') return later.isCovered === true;
      const mayHold = wasRunning(later) || (later.kind === 'located' && !isOnClock(earlier));
      return mayHold && (endedBefore || wentBackOver(later.timeline, timeMs));
    });
    if (rival !== undefined) throw undecided([earlier, rival], 'ambiguous', timeMs);
  }
  // A deposed leader's late stamps extend its generation over times at which its successor had newer entries.
  const isContinued = ({ generation, kind }: TimeMatch): boolean =>
    kind === 'located' && matches.some((later) => wasRunning(later) && continues(later.generation, generation));
  // A generation whose clock stopped long before the time yields to one whose clock showed it.
  const near = matches.some(isOnClock) ? matches.filter((each) => isOnClock(each) || wasRunning(each)) : matches;
  const match = matches.findLast((each) => isCovering(each) && !isContinued(each)) ?? newestOf(near);
  if (match === undefined || match.kind === 'located') return match?.chain;
  throw undecided([match], match.kind, timeMs);
}

/** Whether a later leader of the same cluster had written newer entries into `other` by the time. Leaders can alternate between two generations. */
function hasOvertaken(other: TimeMatch, { generation, known }: TimeMatch): boolean {
  if (known === undefined || !haveSameCluster(other.generation.name, generation.name)) return false;
  return (['term', 'index', 'timeMs'] as const).every((field) => (other.known?.[field] ?? 0) > known[field]);
}

/** Whether the time had already passed, on some clock, when the generation began. */
function wentBackOver({ originMs, segments }: Timeline, timeMs: number): boolean {
  return originMs > (segments[0]?.fromMs ?? 0) ? timeMs <= originMs : timeMs < originMs;
}

function matchTime(generation: Generation, timeMs: number): TimeMatch | undefined {
  if (generation.snapshots.length === 0) return undefined;
  const timeline = timelineOf(generation);
  const found = locateTime(timeline, timeMs);
  if (found?.kind !== 'located') return found && { generation, timeline, kind: found.kind };
  const snapshot = generation.snapshots.findLast(({ end }) => end.index <= found.known.index);
  if (snapshot === undefined) return undefined;
  const limitIndex = (found.next ?? found.known).index;
  const chain = through(chainFrom(generation, snapshot), ({ end }) => end.index >= limitIndex);
  // After a gap in the log, the state is that of the chain's end.
  const known = chain.end.index < found.known.index ? chain.end : found.known;
  if (known.timeMs > timeMs) return { generation, timeline, kind: 'skipped' };
  const cut = { targetMs: timeMs, knownIndex: known.index, knownMs: known.timeMs, limitIndex };
  // An idle cluster's snapshot holds the state of other times than its own, and that own time may be from another clock.
  const start = snapshot.end.index === known.index ? { ...snapshot.end, timeMs: known.timeMs } : snapshot.end;
  return {
    generation,
    timeline,
    kind: 'located',
    known: found.known,
    chain: { ...chain, snapshot: { ...snapshot, end: start }, cut },
    isCovered: !found.isAfterEnd && chain.end.index >= limitIndex,
  };
}

function undecided(matches: readonly TimeMatch[], kind: Undecided['kind'], timeMs: number): TargetError {
  const distance = ({ fromMs, toMs }: Segment): number => Math.max(0, fromMs - timeMs, timeMs - toMs);
  const segments = matches.flatMap(({ timeline }) => timeline.segments);
  const nearest = new Set(segments.toSorted((a, b) => distance(a) - distance(b)).slice(0, SEGMENTS_SHOWN));
  const ranges = segments.filter((segment) => nearest.has(segment)).map(segmentText);
  const cause = kind === 'ambiguous' ? 'showed that time twice or while it was wrong' : 'jumped over that time';
  const names = matches.map(({ generation }) => generation.text).join(' and ');
  return new TargetError(
    `${timeText(timeMs)} is ambiguous: the clock of ${names} ${cause}. ` +
      `Choose another time, or use --at-revision; the clock showed ${ranges.join(', then ')}`,
  );
}

function segmentText({ stamps, fromMs, toMs }: Segment): string {
  const [first, last] = [stamps[0], stamps.at(-1)] as [Stamp, Stamp];
  return `${timeText(fromMs)} to ${timeText(toMs)} for revisions ${first.revision} to ${last.revision}`;
}

/** One line for each clock jump next to a restored point in time. The backup cannot know on which side of it the clock was right. */
export function clockWarnings({ generation, cut }: Chain): string[] {
  if (cut === undefined) return [];
  const timeline = timelineOf(generation);
  const found = locateTime(timeline, cut.targetMs);
  if (found?.kind !== 'located') return [];
  const at = timeline.segments.indexOf(found.segment);
  return timeline.segments.slice(at, at + 2).flatMap(({ jumpMs, fromMs, stamps }) => {
    if (jumpMs === undefined || Math.abs(jumpMs) <= JUMP_TOLERANCE_MS) return [];
    const jump = `from ${timeText(fromMs - jumpMs)} to ${timeText(fromMs)} at revision ${stamps[0]?.revision}`;
    return `the writer's clock jumped ${jump}: the times on one side of that revision are wrong`;
  });
}

/**
 * Other generations' chains that the operator may have meant, newest first. They hold the same revision, a higher one,
 * or a state from after the generation of `taken` began. Clusters that were restored one after another have none.
 */
export function otherChoices(generations: readonly Generation[], target: Target, taken: Chain): Chain[] {
  const named = generations.filter(({ text }) => text.startsWith(target.generation ?? ''));
  const others = named.filter(({ text }) => text !== taken.generation.text);
  const sinceMs = taken.generation.snapshots[0]?.end.timeMs ?? Infinity;
  return others
    .flatMap((generation) => chainIn(generation, target) ?? [])
    .filter(({ end }) => target.revision !== undefined || end.revision > taken.end.revision || end.timeMs > sinceMs)
    .reverse();
}

function whyNone(all: readonly Generation[], named: readonly Generation[], wanted: string): string {
  if (all.length === 0) return 'no backup found: check the URL, or list its contents with `quorate backups`';
  if (named.length === 0) return `there is no generation ${wanted}`;
  return 'the first snapshot is not complete yet: nothing can be restored';
}

/** From the last snapshot before the target. If the log after that snapshot has a gap, a revision beyond the gap is not held. */
function chainIn(generation: Generation, { revision, timeMs }: Target): Chain | undefined {
  if (revision === undefined)
    return timeMs === undefined ? newestChain(generation) : matchTime(generation, timeMs)?.chain;
  // Prefer an earlier snapshot: one taken at the target revision may include a later compaction.
  const before = generation.snapshots.findLast(({ end }) => end.revision < revision);
  const exact = generation.snapshots.find(({ end }) => end.revision === revision);
  const chains = [before, exact].flatMap((snapshot) => (snapshot === undefined ? [] : chainFrom(generation, snapshot)));
  const isReached = ({ end }: Pick<StoredSnapshot, 'end'>): boolean => end.revision >= revision;
  const chain = chains.find(isReached);
  return chain && through(chain, isReached);
}

/** Drops the objects after the first one that reaches the target. */
function through(chain: Chain, isReached: (object: StoredSnapshot) => boolean): Chain {
  if (isReached(chain.snapshot)) return { ...chain, logs: [], end: chain.snapshot.end };
  const at = chain.logs.findIndex(isReached);
  return at === -1 ? chain : { ...chain, logs: chain.logs.slice(0, at + 1), end: (chain.logs[at] as StoredLog).end };
}

function textOf({ revision, timeMs }: Target): string {
  return revision === undefined ? timeText(timeMs ?? 0) : `revision ${revision}`;
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

/** The highest revision in any object, restorable or not. Clients may have seen it. */
export function highestRevision(generations: readonly Generation[]): number {
  const ends = generations.flatMap(({ snapshots, logs }) => [...snapshots, ...logs]).map(({ end }) => end.revision);
  return ends.reduce((highest, revision) => Math.max(highest, revision), 0);
}
