/** Selects the objects that restore a requested revision or point in time. */
import {
  byAge,
  chainFrom,
  chainThrough,
  newestChain,
  restorePointsOf,
  type Chain,
  type Generation,
  type StoredSnapshot,
} from './catalog.ts';
import { JUMP_TOLERANCE_MS, type Stamp } from './clock-records.ts';
import { contenders, dismissalAdvice, readHistories, rivalryText, type History } from './histories.ts';
import { locateTime, type Undecided } from './locate-time.ts';
import { candidateOf, decide, type Candidate } from './time-rules.ts';
import { timelineOf, type Segment } from './timeline.ts';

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

/** Several open histories hold the target. */
export class RivalHistories extends TargetError {
  readonly rivals: readonly History[];

  /** `url` has no credentials. */
  constructor(rivals: readonly History[], url = 'URL') {
    super(`${rivalryText(rivals)}: choose one with --generation, or ${dismissalAdvice(url)}`);
    this.rivals = rivals;
  }
}

/** An error message lists at most this many clock segments. */
const SEGMENTS_SHOWN = 4;

/**
 * The current history supplies the newest state, and any revision that it has. Those that it has replaced supply earlier
 * ones. time-rules.ts chooses for a time.
 */
export function findTarget(generations: readonly Generation[], target: Target): Chain {
  const { generation: wanted = '', revision, timeMs } = target;
  const named = generations.filter(({ text }) => text.startsWith(wanted));
  if (named.every(({ snapshots }) => snapshots.length === 0)) {
    throw new TargetError(whyNone(generations, named, wanted));
  }
  const { current, replaced } = historiesFor(generations, target);
  const rivals = current.filter((history) => mayHold(history, target));
  if (rivals.length > 1) throw new RivalHistories(rivals);
  const usable = [...replaced, ...rivals];
  let chain: Chain | undefined;
  if (revision !== undefined)
    chain = usable.flatMap((each) => each.generations.flatMap((one) => chainIn(one, target) ?? [])).at(-1);
  else if (timeMs !== undefined) chain = findTime(usable.flatMap((each) => each.generations).sort(byAge), timeMs);
  else chain = usable.findLast((each) => each.chain !== undefined)?.chain;
  if (chain !== undefined) return chain;
  throw new TargetError(`the backup does not hold ${textOf(target)}; quorate backups shows what it holds`);
}

/** Among the generations that the target names. A dismissed history is read only by its name. */
export function historiesFor(
  generations: readonly Generation[],
  { generation: wanted = '' }: Target,
): Record<'current' | 'replaced', History[]> {
  const histories = readHistories(generations.filter(({ text }) => text.startsWith(wanted)));
  const open = contenders(histories);
  return {
    current: open.length === 0 && wanted !== '' ? histories.slice(-1) : open,
    replaced: histories.filter(({ state }) => state === 'replaced'),
  };
}

function mayHold({ generations }: History, target: Target): boolean {
  const { revision, timeMs } = target;
  if (revision !== undefined) return generations.some((generation) => chainIn(generation, target) !== undefined);
  return timeMs === undefined || generations.some((generation) => candidateOf(generation, timeMs) !== undefined);
}

function findTime(generations: readonly Generation[], timeMs: number): Chain | undefined {
  const candidates = generations.flatMap((generation) => candidateOf(generation, timeMs) ?? []);
  if (candidates.length === 0) return undefined;
  const decision = decide(candidates);
  if ('conflict' in decision) throw undecided(decision.conflict, 'ambiguous', timeMs);
  const { state } = decision.taken;
  if (state.kind !== 'restorable') throw undecided([decision.taken], state.kind, timeMs);
  return state.chain;
}

function undecided(candidates: readonly Candidate[], kind: Undecided['kind'], timeMs: number): TargetError {
  const distance = ({ fromMs, toMs }: Segment): number => Math.max(0, fromMs - timeMs, timeMs - toMs);
  const segments = candidates.flatMap(({ timeline }) => timeline.segments);
  const nearest = new Set(segments.toSorted((a, b) => distance(a) - distance(b)).slice(0, SEGMENTS_SHOWN));
  const ranges = segments.filter((segment) => nearest.has(segment)).map(segmentText);
  const cause = kind === 'ambiguous' ? 'showed that time twice or while it was wrong' : 'jumped over that time';
  const names = candidates.map(({ generation }) => generation.text).join(' and ');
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
  return 'the backup has no snapshot, so nothing can be restored: its first one is not complete yet, or was deleted';
}

/** From the last snapshot before the target. If the log after that snapshot has a gap, a revision beyond the gap is not held. */
function chainIn(generation: Generation, { revision, timeMs }: Target): Chain | undefined {
  if (revision === undefined) {
    if (timeMs === undefined) return newestChain(generation);
    const state = candidateOf(generation, timeMs)?.state;
    return state?.kind === 'restorable' ? state.chain : undefined;
  }
  // Prefer an earlier snapshot: one taken at the target revision may include a later compaction.
  const before = generation.snapshots.findLast(({ end }) => end.revision < revision);
  const exact = generation.snapshots.find(({ end }) => end.revision === revision);
  const chains = [before, exact].flatMap((snapshot) => (snapshot === undefined ? [] : chainFrom(generation, snapshot)));
  const isReached = ({ end }: Pick<StoredSnapshot, 'end'>): boolean => end.revision >= revision;
  const chain = chains.find(isReached);
  return chain && chainThrough(chain, isReached);
}

function textOf({ revision, timeMs }: Target): string {
  if (revision !== undefined) return `revision ${revision}`;
  return timeMs === undefined ? 'a snapshot of its current history' : timeText(timeMs);
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

/** The highest revision in any object, restorable or not. Clients may have seen it. */
export function highestRevision(generations: readonly Generation[]): number {
  return restorePointsOf(...generations).reduce((highest, { revision }) => Math.max(highest, revision), 0);
}
