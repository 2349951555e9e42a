/**
 * Releases up to 0.7.0 recorded no history. This module infers the records of their generations from the objects' names.
 * A writer stores the result before it deletes anything, because the evidence expires with a generation's first snapshot.
 */
import {
  endOfHistory,
  groupByHistory,
  historyIdsOf,
  lastRestorePoint,
  restorePointsOf,
  type Generation,
  type StoredClosure,
} from './catalog.ts';
import { closureText, historyRecordText, type HistoryRecord } from './history-records.ts';
import { clusterTagOf, haveSameCluster, type RestorePoint } from './names.ts';
import { timelineOf } from './timeline.ts';

export interface Inference {
  /** Each generation with a restore point has a history record. */
  readonly generations: readonly Generation[];
  /** The names of the added records. Closures come first: a generation with a history record is not examined again. */
  readonly inferred: readonly string[];
}

/** `listed`: oldest first. */
export function inferRecords(listed: readonly Generation[]): Inference {
  const named: Generation[] = [];
  const beginnings: Generation[] = [];
  const records: string[] = [];
  for (const generation of listed) {
    if (historyIdsOf(generation).length > 0 || lastRestorePoint(generation) === undefined) {
      named.push(generation);
      continue;
    }
    const earlier = groupByHistory(named).findLast((group) => sharesLog(generation, group));
    const record = earlier?.at(-1)?.historyRecords?.[0] ?? recordOf(generation);
    const name = historyRecordText(generation.text, record);
    const recorded = { ...generation, historyRecords: [{ ...record, name }] };
    named.push(recorded);
    records.push(name);
    if (earlier === undefined) beginnings.push(recorded);
  }
  const groups = groupByHistory(named);
  let open: Generation[][] = [];
  const closures: StoredClosure[] = [];
  for (const group of groups) {
    const first = beginnings.find((generation) => group.includes(generation));
    open = open.filter((earlier) => {
      const last = endOfHistory(earlier);
      if (first === undefined || last === undefined || !replaces(first, earlier, last.end)) return true;
      const closure = { index: last.end.index, by: recordOf(first).id };
      closures.push({ ...closure, name: closureText(last.newest.text, closure) });
      // A successor without a snapshot expires early, so the next one closes that history too.
      return first.snapshots.length === 0;
    });
    open.push(group);
  }
  const generations = named.map((generation) => {
    const added = closures.filter(({ name }) => name.startsWith(`${generation.text}/`));
    return added.length === 0 ? generation : { ...generation, closures: [...(generation.closures ?? []), ...added] };
  });
  return { generations, inferred: [...closures.map(({ name }) => name), ...records] };
}

/**
 * A bootstrapped cluster starts at revision 1, gains at most one revision per entry, and gains none from its first three entries (membership,
 * election, member attributes). A restore keeps or raises the revision and restarts the index at 1.
 */
export function beginsRestored({ index, revision }: Pick<RestorePoint, 'index' | 'revision'>): boolean {
  return revision > Math.max(1, index - 2);
}

/** Every member derives the same ID. */
function recordOf({ name }: Generation): HistoryRecord {
  return { id: name.tag + name.number.toString(16).padStart(8, '0').slice(-8), began: 'existing' };
}

/** In one log, terms and revisions grow with the index, revisions by at most one per entry, and a term has one writer. */
function sharesLog(generation: Generation, group: readonly Generation[]): boolean {
  if (!group.some(({ name }) => haveSameCluster(generation.name, name))) return false;
  const [known, added] = [restorePointsOf(...group), restorePointsOf(generation)];
  const terms = new Set(known.map(({ term }) => term));
  if (added.some(({ term }) => terms.has(term))) return false;
  // A new cluster would fit before the points that retention has left. Only a concurrent leader takes the same number.
  const isConcurrent = group[0]?.name.number === generation.name.number;
  if ((added[0]?.index ?? 0) < (known[0]?.index ?? Infinity) && !(isConcurrent && known.length > 0)) return false;
  return restorePointsOf(generation, ...group).every((point, at, points) => {
    const before = points[at - 1] ?? point;
    return point.term >= before.term && isReachable(before, point);
  });
}

function isReachable(from: RestorePoint, to: RestorePoint): boolean {
  const revisions = to.revision - from.revision;
  return revisions >= 0 && revisions <= to.index - from.index;
}

/** Whether the history that begins with `first` has replaced an earlier one, which ends at `end`. */
function replaces(first: Generation, earlier: readonly Generation[], end: RestorePoint): boolean {
  const origin = first.origins?.findLast(({ clusterTag }) =>
    earlier.some(({ name }) => clusterTagOf(name) === clusterTag),
  );
  if (origin !== undefined) return end.revision <= origin.lastRevision;
  const [start = end] = restorePointsOf(first);
  const points = restorePointsOf(...earlier);
  // An election adds an entry, but no write.
  const beganMs = Math.max(start.timeMs, timelineOf(first).originMs);
  const hadEnded = points.some(({ revision, timeMs }) => revision === end.revision && timeMs <= beganMs);
  const isRestorable = earlier.some(({ snapshots }) => snapshots.length > 0);
  return hadEnded && (!isRestorable || beginsRestored(start) || mayDescendFrom(start, points, end));
}

/**
 * Whether `start` may be the last state restored without a bump, or a later term of a log that held some of its data.
 * Otherwise its cluster began empty. Tags are no evidence, because those of release 0.2.0 do not name the cluster.
 */
function mayDescendFrom(start: RestorePoint, points: readonly RestorePoint[], end: RestorePoint): boolean {
  if (start.revision === end.revision) return true;
  return points.some((point) => point.revision > 1 && start.term > point.term && isReachable(point, start));
}
