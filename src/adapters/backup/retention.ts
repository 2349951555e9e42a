/** Decides which objects of a backup have expired. */
import { GenerationAge, type Observation } from './ages.ts';
import {
  byAge,
  endOfHistory,
  type Generation,
  type StoredClockRecord,
  type StoredLog,
  type StoredSnapshot,
} from './catalog.ts';
import { historyOf, holdsData, readHistories, type History } from './histories.ts';
import { generationText, type GenerationName } from './names.ts';
import { lastTimeMs } from './timeline.ts';

export interface RetentionRules {
  /** The wall clock. */
  readonly nowMs: number;
  /** Retention period: every point in time within it stays restorable. */
  readonly keepMs: number;
  /** Maximum number of snapshots of the writer's generation, each with the log after it. 0 means no limit. */
  readonly keepSnapshots: number;
  /** Without it, only the time between the stamps in the backup counts. */
  readonly observed?: Observation | undefined;
}

/** A generation, and which of its objects are older than the retention period. */
interface Judged {
  readonly generation: Generation;
  readonly isOld: (object: StoredSnapshot) => boolean;
  /** Its last stamp is older than the retention period. */
  readonly hasEndedLongAgo: boolean;
}

/**
 * Returns the objects that are no longer needed, oldest first: each snapshot that has a successor older than the
 * retention period, and the log before the first retained snapshot. Other generations than `own` expire by age alone.
 * Another history that is still open is left to its own writer, because it may be the only copy of a lost cluster.
 */
export function expired(
  generations: readonly Generation[],
  own: GenerationName,
  rules: RetentionRules,
): Pick<StoredSnapshot, 'name'>[] {
  const histories = readHistories(generations);
  const judged = judge(generations, histories, own, rules);
  const outlived = outlivedOf(judged, histories);
  /** Earlier generations expire once a snapshot of `own` is old enough, so one must outlive the count limit. */
  const isWaitedFor = judged.some(({ generation: { name, snapshots } }) => {
    return name.number < own.number && snapshots.length > 0;
  });
  const emptied = new Set<string>();
  const objects = judged.flatMap(({ generation, isOld, hasEndedLongAgo }) => {
    const { snapshots, logs, clockRecords = [], origins = [], writers = [], text } = generation;
    const isOwn = text === generationText(own);
    const countMax = isOwn && rules.keepSnapshots > 0 ? rules.keepSnapshots : Infinity;
    const lastOld = snapshots.findLastIndex(isOld);
    const gone = snapshots.filter((_snapshot, at) => {
      if (at < lastOld || (!isOwn && outlived.has(generation))) return true;
      // Once the first snapshot is old enough, keep the second too, to replace it. Otherwise the log would grow
      // forever.
      const isFirst = at === 0 || (at === 1 && lastOld >= 0);
      return snapshots.length - at > countMax && !(isFirst && isWaitedFor);
    });
    const first = snapshots.find((snapshot) => !gone.includes(snapshot));
    // Logs without a snapshot are not restorable yet, but the first snapshot may still be uploading, even in an earlier
    // generation.
    const isOver = (log: StoredLog): boolean =>
      first === undefined ? !isOwn && (gone.length > 0 || isOld(log)) : log.end.index <= first.end.index;
    // A start record also orders its generation after the earlier ones, so it stays as long as they do.
    const hasEarlier = generation !== generations[0];
    const isGone = first === undefined && !isOwn && hasEndedLongAgo;
    if (isGone && logs.every(isOver)) emptied.add(text);
    const isRecordOver = ({ index, kind }: StoredClockRecord): boolean =>
      first === undefined ? isGone : index < first.end.index && !(kind !== 'idle' && hasEarlier);
    const oldWriters = writers.filter(
      ({ term }) => isGone || (gone.length > 0 && term < (first?.end.term ?? Infinity)),
    );
    // The records go last: without them, the remaining stamps would look steady.
    return [
      ...logs.filter(isOver),
      ...gone,
      ...oldWriters,
      ...(isGone ? origins : []),
      ...clockRecords.filter(isRecordOver),
    ];
  });
  return [...objects, ...spentRecords(generations, histories, emptied)];
}

/** A closed history keeps its records until all of it is gone, or its remains would count as open. */
function spentRecords(
  generations: readonly Generation[],
  histories: readonly History[],
  emptied: ReadonlySet<string>,
): Pick<StoredSnapshot, 'name'>[] {
  const isSpent = (generation: Generation): boolean => {
    const history = historyOf(histories, generation);
    return (history === undefined || history.state === 'open' ? [generation] : history.generations).every(({ text }) =>
      emptied.has(text),
    );
  };
  return generations
    .filter(isSpent)
    .flatMap(({ historyRecords = [], closures = [] }) => [...closures, ...historyRecords]);
}

/**
 * An object is old if both its verified age and the wall clock say so. If its time is in the future, the verified age
 * alone decides.
 */
function judge(
  generations: readonly Generation[],
  histories: readonly History[],
  own: GenerationName,
  rules: RetentionRules,
): Judged[] {
  const { nowMs, keepMs, observed } = rules;
  const isOld = (timeMs: number, ageMs: number): boolean =>
    ageMs >= keepMs && (timeMs <= nowMs - keepMs || timeMs > nowMs);
  const ownText = generationText(own);
  const others = generations.filter((generation) => {
    if (generation.text === ownText) return false;
    const history = historyOf(histories, generation);
    if (history !== undefined && history.state !== 'open') return true;
    const isRival =
      history !== undefined && holdsData(history) && historyOf([history], { text: ownText }) === undefined;
    return !isRival && generation.name.number <= own.number;
  });
  const written = generations.filter(({ text }) => text === ownText);
  const later: GenerationAge[] = [];
  const judged = [...written, ...others.reverse()].map((generation): Judged => {
    const age =
      generation.text === ownText ? GenerationAge.own(generation, observed) : GenerationAge.before(generation, later);
    later.push(age);
    return {
      generation,
      isOld: (object) => isOld(object.end.timeMs, age.of(object)),
      hasEndedLongAgo: isOld(lastTimeMs(age.timeline) ?? 0, age.endAgeMs),
    };
  });
  return judged.reverse();
}

/** Generations that no point in the retention period needs: they ended before it, and a successor had a snapshot by then. */
function outlivedOf(judged: readonly Judged[], histories: readonly History[]): Set<Generation> {
  const successors = judged.filter(({ generation, isOld }) => generation.snapshots.some(isOld));
  const succeeds = (later: Generation, earlier: Generation): boolean => {
    const [history, given] = [historyOf(histories, later), historyOf(histories, earlier)];
    if (later === earlier || history === undefined || given === undefined) return false;
    if (history === given) return endOfHistory([later, earlier].sort(byAge))?.newest === later;
    if (given.state === 'replaced') return given.successorIds.some((id) => history.ids.includes(id));
    return history.state === 'open' && (given.state === 'dismissed' || !holdsData(given));
  };
  const outlived = judged.filter(
    ({ generation, hasEndedLongAgo }) =>
      hasEndedLongAgo && successors.some((other) => succeeds(other.generation, generation)),
  );
  return new Set(outlived.map(({ generation }) => generation));
}
