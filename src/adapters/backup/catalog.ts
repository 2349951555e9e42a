/** The catalog of a backup, derived from object names alone: its restore points and its expired objects. */
import { GenerationAge, type Observation } from './ages.ts';
import { parseClockRecord, type ClockRecord } from './clock-records.ts';
import type { StoredObject } from './object-store.ts';
import { generationText, haveSameCluster, parseObjectName, type GenerationName, type RestorePoint } from './names.ts';
import { parseOriginRecord, type Origin } from './origin.ts';
import { parseWriterRecord, type WriterRecord } from './writer-record.ts';
import type { TimeCut } from './time-cut.ts';
import { elapsedAtIndex, lastTimeMs, timelineOf } from './timeline.ts';

export interface StoredSnapshot {
  readonly name: string;
  readonly bytes: number;
  readonly end: RestorePoint;
}

export interface StoredLog extends StoredSnapshot {
  /** Index of the first entry. */
  readonly first: number;
}

export type StoredClockRecord = ClockRecord & { readonly name: string };

export type StoredOrigin = Origin & { readonly name: string };

export type StoredWriter = WriterRecord & { readonly name: string };

export interface Generation {
  readonly name: GenerationName;
  readonly text: string;
  /** Sorted by index, as are the logs. */
  readonly snapshots: readonly StoredSnapshot[];
  readonly logs: readonly StoredLog[];
  readonly clockRecords?: readonly StoredClockRecord[];
  /** Members that were restored at different times may each record one. */
  readonly origins?: readonly StoredOrigin[];
  readonly writers?: readonly StoredWriter[];
}

/** What a restore reads: a snapshot, and the log that follows it without a gap. */
export interface Chain {
  readonly generation: Generation;
  readonly snapshot: StoredSnapshot;
  readonly logs: readonly StoredLog[];
  /** The end of the last object. */
  readonly end: RestorePoint;
  /** Set for a restore to a point in time. The reader passes each batch through cutBatch(). */
  readonly cut?: TimeCut;
}

interface Found {
  readonly name: GenerationName;
  readonly snapshots: StoredSnapshot[];
  readonly logs: StoredLog[];
  readonly clockRecords: StoredClockRecord[];
  readonly origins: StoredOrigin[];
  readonly writers: StoredWriter[];
}

/** Groups the objects into generations, oldest first. */
export function readCatalog(objects: Iterable<StoredObject>): Generation[] {
  const found = new Map<string, Found>();
  for (const { name, bytes } of objects) {
    const parsed =
      parseObjectName(name) ?? parseClockRecord(name) ?? parseOriginRecord(name) ?? parseWriterRecord(name);
    if (parsed === undefined) continue;
    const text = generationText(parsed.generation);
    const generation = found.get(text) ?? {
      name: parsed.generation,
      snapshots: [],
      logs: [],
      clockRecords: [],
      origins: [],
      writers: [],
    };
    found.set(text, generation);
    if ('record' in parsed) generation.clockRecords.push({ ...parsed.record, name });
    else if ('origin' in parsed) generation.origins.push({ ...parsed.origin, name });
    else if ('writer' in parsed) generation.writers.push({ ...parsed.writer, name });
    else if (parsed.kind === 'snapshot') generation.snapshots.push({ name, bytes, end: parsed.end });
    else generation.logs.push({ name, bytes, end: parsed.end, first: parsed.first });
  }
  return [...found]
    .map(([text, { name, snapshots, logs, clockRecords, origins, writers }]) => ({
      name,
      text,
      origins,
      writers,
      snapshots: snapshots.sort((a, b) => a.end.index - b.end.index || a.end.timeMs - b.end.timeMs),
      logs: logs.sort((a, b) => a.first - b.first || a.end.index - b.end.index),
      clockRecords: clockRecords.sort((a, b) => a.index - b.index || a.sequence - b.sequence),
    }))
    .sort(byAge);
}

function byAge(a: Generation, b: Generation): number {
  return a.name.number - b.name.number || (a.text < b.text ? -1 : 1);
}

/**
 * The snapshot and the gapless log after it. If two members uploaded the same entries, the object with the earlier time
 * is preferred, because that time is closer to the commit.
 */
export function chainFrom(generation: Generation, snapshot: StoredSnapshot): Chain {
  const logs: StoredLog[] = [];
  let { end } = snapshot;
  let at = 0;
  /** Logs that could extend the chain without a gap. */
  let reachable: StoredLog[] = [];
  for (;;) {
    for (; (generation.logs[at]?.first ?? Infinity) <= end.index + 1; at++) {
      reachable.push(generation.logs[at] as StoredLog);
    }
    const { index } = end;
    reachable = reachable.filter((log) => log.end.index > index);
    const next = reachable.reduce<StoredLog | undefined>(earlier, undefined);
    if (next === undefined) return { generation, snapshot, logs, end };
    logs.push(next);
    ({ end } = next);
  }
}

function earlier(best: StoredLog | undefined, log: StoredLog): StoredLog {
  if (best === undefined || log.end.timeMs < best.end.timeMs) return log;
  return log.end.timeMs === best.end.timeMs && log.end.index > best.end.index ? log : best;
}

/** Drops the objects after the first one that reaches the target. */
export function chainThrough(chain: Chain, isReached: (object: StoredSnapshot) => boolean): Chain {
  if (isReached(chain.snapshot)) return { ...chain, logs: [], end: chain.snapshot.end };
  const at = chain.logs.findIndex(isReached);
  return at === -1 ? chain : { ...chain, logs: chain.logs.slice(0, at + 1), end: (chain.logs[at] as StoredLog).end };
}

/** The chain from the newest snapshot, or undefined if there is no snapshot. */
export function newestChain(generation: Generation): Chain | undefined {
  const snapshot = generation.snapshots.at(-1);
  return snapshot === undefined ? undefined : chainFrom(generation, snapshot);
}

/** The chain with the newest state. */
export function latestChain(chains: readonly Chain[]): Chain | undefined {
  return newestOf(chains);
}

/**
 * Returns the item whose generation holds the newest state. A generation that another one continues never does. Of the
 * rest, it is the highest-numbered one, unless an earlier one got new entries after it ended. A clock that was ahead in
 * the earlier generation, or that went back in the later one, is not evidence of that.
 */
export function newestOf<T extends { readonly generation: Generation }>(items: readonly T[]): T | undefined {
  if (items.length < 2) return items[0];
  const heads = items.filter((item) => !items.some((other) => continues(other.generation, item.generation)));
  let newest: { item: T; endMs: number } | undefined;
  for (const item of heads.toSorted((a, b) => byAge(a.generation, b.generation))) {
    const timeline = timelineOf(item.generation);
    const { index, timeMs: endMs } = lastEntryOf(item.generation);
    const steadyMs = timeline.originMs + elapsedAtIndex(timeline, index);
    if (Math.max(endMs, steadyMs) >= (newest?.endMs ?? 0)) newest = { item, endMs };
  }
  return newest?.item;
}

/**
 * Whether a later leader of the same cluster wrote `later`, from a point beyond the end of `earlier`. Raft orders such
 * generations, and their times do not: a deposed leader may stamp its last entries long after they were committed.
 *
 * A restored or newly bootstrapped cluster can have the same ID, but its terms and indexes begin anew. Hence the
 * conditions on the number, and on the revision, which grows by at most one per entry.
 */
export function continues(later: Generation, earlier: Generation): boolean {
  if (later === earlier || later.name.number < earlier.name.number) return false;
  if (!haveSameCluster(later.name, earlier.name)) return false;
  const [start, end] = [(later.snapshots[0] ?? later.logs[0])?.end, lastRestorePoint(earlier)];
  if (start === undefined || end === undefined) return false;
  const [entries, revisions] = [start.index - end.index, start.revision - end.revision];
  return start.term > end.term && entries > 0 && revisions >= 0 && revisions <= entries;
}

/** The last index, and the earliest time of an object that ends there. A later snapshot of the same state is no newer. */
function lastEntryOf(generation: Generation): Pick<RestorePoint, 'index' | 'timeMs'> {
  const { index = 0, timeMs = 0 } = lastRestorePoint(generation) ?? {};
  const copies = [...generation.snapshots, ...generation.logs].filter(({ end }) => end.index === index);
  return { index, timeMs: copies.reduce((earliest, { end }) => Math.min(earliest, end.timeMs), timeMs) };
}

/** The highest-indexed end of any object, even if a gap makes it unrestorable. */
export function lastRestorePoint({ snapshots, logs }: Generation): RestorePoint | undefined {
  return [...snapshots, ...logs].reduce<RestorePoint | undefined>(
    (last, { end }) => (last === undefined || end.index > last.index ? end : last),
    undefined,
  );
}

/** Log objects whose entries are all contained in another object. */
export function coveredLogs({ logs }: Generation): StoredLog[] {
  const covered: StoredLog[] = [];
  let widest: StoredLog | undefined;
  // Among logs with the same first index, the longest comes first.
  const inOrder = [...logs].sort((a, b) => a.first - b.first || b.end.index - a.end.index || byName(a, b));
  for (const log of inOrder) {
    if (widest !== undefined && log.end.index <= widest.end.index) covered.push(log);
    else widest = log;
  }
  return covered;
}

function byName(a: StoredLog, b: StoredLog): number {
  return a.name < b.name ? -1 : 1;
}

export interface MergeRules {
  /** Objects within one period of this length are merged. */
  readonly periodMs: number;
  readonly nowMs: number;
  /** Maximum total size of the objects that are merged into one. */
  readonly bytesMax: number;
}

/** Runs of two or more contiguous log objects, each within one finished period. */
export function mergeable(generation: Generation, rules: MergeRules): StoredLog[][] {
  return finishedRuns(generation, rules).filter((run) => run.length > 1);
}

/** As mergeable(), including the runs of one object. A period is over when the wall clock has left it, or a jump or a new term has ended it. */
export function finishedRuns(generation: Generation, { periodMs, nowMs, bytesMax }: MergeRules): StoredLog[][] {
  const covered = new Set(coveredLogs(generation));
  const { anchors, segments } = timelineOf(generation);
  const currentFrom = segments.at(-1)?.stamps[0]?.index ?? 0;
  const periodOf = (timeMs: number): number => Math.floor(timeMs / periodMs);
  const endsRun = ({ first, end }: StoredLog): boolean => anchors.some((index) => first <= index && index <= end.index);
  const runs: StoredLog[][] = [];
  let bytes = 0;
  for (const log of generation.logs) {
    if (covered.has(log)) continue;
    if (log.end.index >= currentFrom && periodOf(log.end.timeMs) === periodOf(nowMs)) break;
    const run = runs.at(-1);
    const last = run?.at(-1);
    const follows = last !== undefined && log.first <= last.end.index + 1 && !endsRun(last);
    if (follows && periodOf(last.end.timeMs) === periodOf(log.end.timeMs) && bytes + log.bytes <= bytesMax) {
      run?.push(log);
      bytes += log.bytes;
    } else {
      runs.push([log]);
      ({ bytes } = log);
    }
  }
  return runs;
}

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
 * retention period, and the log before the first retained snapshot. Generations before `own` expire by age alone, so
 * that a cluster bootstrapped by mistake cannot displace the backup of a lost one. Later generations are left to their
 * own writers.
 */
export function expired(
  generations: readonly Generation[],
  own: GenerationName,
  rules: RetentionRules,
): Pick<StoredSnapshot, 'name'>[] {
  const judged = judge(generations, own, rules);
  const outlived = outlivedOf(judged);
  /** Earlier generations expire once a snapshot of `own` is old enough, so one must outlive the count limit. */
  const isWaitedFor = judged.some(({ generation: { name, snapshots } }) => {
    return name.number < own.number && snapshots.length > 0;
  });
  return judged.flatMap(({ generation, isOld, hasEndedLongAgo }) => {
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
}

/**
 * An object is old if both its verified age and the wall clock say so. If its time is in the future, the verified age
 * alone decides.
 */
function judge(generations: readonly Generation[], own: GenerationName, rules: RetentionRules): Judged[] {
  const { nowMs, keepMs, observed } = rules;
  const isOld = (timeMs: number, ageMs: number): boolean =>
    ageMs >= keepMs && (timeMs <= nowMs - keepMs || timeMs > nowMs);
  const ownText = generationText(own);
  const others = generations.filter(({ name, text }) => name.number <= own.number && text !== ownText);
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

/**
 * Generations that no point in the retention period needs: they ended before it, and one with a newer state had a snapshot by then. Their
 * numbers do not say which is newer: a cluster may go on while a test restore of it writes to the same destination.
 */
function outlivedOf(judged: readonly Judged[]): Set<Generation> {
  const successors = judged.filter(({ generation, isOld }) => generation.snapshots.some(isOld));
  const outlived = judged.filter(
    (each) => each.hasEndedLongAgo && successors.some((other) => other !== each && newestOf([each, other]) === other),
  );
  return new Set(outlived.map(({ generation }) => generation));
}
