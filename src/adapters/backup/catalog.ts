/** The catalog of a backup, derived from object names alone: its generations and their restore points. */
import { parseClockRecord, type ClockRecord } from './clock-records.ts';
import { parseClosure, parseHistoryRecord, type Closure, type HistoryRecord } from './history-records.ts';
import type { StoredObject } from './object-store.ts';
import { generationText, parseObjectName, type GenerationName, type RestorePoint } from './names.ts';
import { parseOriginRecord, type Origin } from './origin.ts';
import { parseWriterRecord, type WriterRecord } from './writer-record.ts';
import type { TimeCut } from './time-cut.ts';
import { timelineOf } from './timeline.ts';

export interface StoredSnapshot {
  readonly name: string;
  readonly bytes: number;
  readonly end: RestorePoint;
  /** See StoredObject. */
  readonly isArchived?: boolean;
}

export interface StoredLog extends StoredSnapshot {
  /** Index of the first entry. */
  readonly first: number;
}

export type StoredClockRecord = ClockRecord & { readonly name: string };

export type StoredOrigin = Origin & { readonly name: string };

export type StoredWriter = WriterRecord & { readonly name: string };

export type StoredHistoryRecord = HistoryRecord & { readonly name: string };

export type StoredClosure = Closure & { readonly name: string };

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
  /** Empty if an earlier release began the generation. */
  readonly historyRecords?: readonly StoredHistoryRecord[];
  readonly closures?: readonly StoredClosure[];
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
  readonly historyRecords: StoredHistoryRecord[];
  readonly closures: StoredClosure[];
}

/** Groups the objects into generations, oldest first. */
export function readCatalog(objects: Iterable<StoredObject>): Generation[] {
  const found = new Map<string, Found>();
  for (const object of objects) {
    const { name } = object;
    const parsed =
      parseObjectName(name) ??
      parseClockRecord(name) ??
      parseOriginRecord(name) ??
      parseWriterRecord(name) ??
      parseHistoryRecord(name) ??
      parseClosure(name);
    if (parsed === undefined) continue;
    const text = generationText(parsed.generation);
    const generation = found.get(text) ?? {
      name: parsed.generation,
      snapshots: [],
      logs: [],
      clockRecords: [],
      origins: [],
      writers: [],
      historyRecords: [],
      closures: [],
    };
    found.set(text, generation);
    if ('record' in parsed) generation.clockRecords.push({ ...parsed.record, name });
    else if ('origin' in parsed) generation.origins.push({ ...parsed.origin, name });
    else if ('writer' in parsed) generation.writers.push({ ...parsed.writer, name });
    else if ('history' in parsed) generation.historyRecords.push({ ...parsed.history, name });
    else if ('closure' in parsed) generation.closures.push({ ...parsed.closure, name });
    else if (parsed.kind === 'snapshot') generation.snapshots.push({ ...object, end: parsed.end });
    else generation.logs.push({ ...object, end: parsed.end, first: parsed.first });
  }
  return [...found]
    .map(([text, { snapshots, logs, clockRecords, ...rest }]) => ({
      ...rest,
      text,
      snapshots: snapshots.sort((a, b) => a.end.index - b.end.index || a.end.timeMs - b.end.timeMs),
      logs: logs.sort((a, b) => a.first - b.first || a.end.index - b.end.index),
      clockRecords: clockRecords.sort((a, b) => a.index - b.index || a.sequence - b.sequence),
    }))
    .sort(byAge);
}

export function byAge(a: Generation, b: Generation): number {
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

/** The ends of all objects, by index. */
export function restorePointsOf(...generations: readonly Generation[]): RestorePoint[] {
  const objects = generations.flatMap(({ snapshots, logs }) => [...snapshots, ...logs]);
  return objects.map(({ end }) => end).sort((a, b) => a.index - b.index);
}

/** Groups the generations that share a history ID, oldest first. Those without a record are left out. */
export function groupByHistory(generations: readonly Generation[]): Generation[][] {
  const groups = new Map<string, Generation[]>();
  for (const generation of generations) {
    const linked = new Set(historyIdsOf(generation).flatMap((id) => groups.get(id) ?? []));
    const group = [...linked, generation].sort(byAge);
    for (const id of historyIdsOf(...group)) groups.set(id, group);
  }
  return [...new Set(groups.values())].sort(([a], [b]) => byAge(a as Generation, b as Generation));
}

export function historyIdsOf(...generations: readonly Generation[]): string[] {
  return generations.flatMap(({ historyRecords = [] }) => historyRecords.map(({ id }) => id));
}

/** A running writer adds log objects to a bucket that was emptied. They do not show that its history is there. */
export function isStray(generation: Generation): boolean {
  return generation.snapshots.length + historyIdsOf(generation).length === 0;
}

/** Whether nothing shows that a cluster has ever stored data here. A history record precedes the first upload. */
export function isUnused(generations: readonly Generation[]): boolean {
  return generations.every(
    ({ snapshots, logs, clockRecords = [], origins = [], writers = [], closures = [] }) =>
      [snapshots, logs, clockRecords, origins, writers, closures].flat().length === 0,
  );
}

/** The generation of one history that reaches furthest, and its end. Times do not order them: a deposed leader may write late. */
export function endOfHistory(
  generations: readonly Generation[],
): { readonly newest: Generation; readonly end: RestorePoint } | undefined {
  const ends = generations.flatMap((newest) => {
    const end = lastRestorePoint(newest);
    return end === undefined ? [] : { newest, end };
  });
  return ends.toSorted((a, b) => a.end.index - b.end.index).at(-1);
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
