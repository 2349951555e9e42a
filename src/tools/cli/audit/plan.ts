/**
 * Chooses the objects that an audit replays. A history without gaps takes one chain: the last snapshot before the
 * period, and the log from there. Each gap, and each later generation, adds a chain with its own snapshot.
 */
import { chainFrom, chainThrough, restorePointsOf, type Chain, type Generation } from '#adapters/backup/catalog.ts';
import type { Stamp } from '#adapters/backup/clock-records.ts';

/** Inclusive. An end that was not given is infinite. */
export interface Period {
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly firstRevision: number;
  readonly lastRevision: number;
}

export interface AuditPlan {
  /** In log order. Empty if no snapshot is intact. */
  readonly chains: readonly Chain[];
  /** The last point that the audit needs, and that the backup is known to have held. */
  readonly end: Stamp;
  /** Whether the chains skip entries, or stop before `end`. */
  readonly hasGap: boolean;
}

/**
 * `generations` form one history with at least one restore point. `doneIndex`: an earlier attempt has reported the
 * entries up to this one. The choice does not assume that the times ascend, because the writer's clock may have jumped.
 */
export function planAudit(
  generations: readonly Generation[],
  period: Period,
  damaged: ReadonlyMap<string, string>,
  doneIndex: number | undefined,
): AuditPlan {
  const idle = generations.flatMap(({ clockRecords = [] }) => clockRecords.filter(({ kind }) => kind === 'idle'));
  const points: Stamp[] = [...restorePointsOf(...generations), ...idle].sort(
    (a, b) => a.index - b.index || a.timeMs - b.timeMs,
  );
  const mayFollow = (point: Stamp): boolean => point.timeMs >= period.sinceMs && point.revision >= period.firstRevision;
  const mayPrecede = (point: Stamp): boolean => point.timeMs <= period.untilMs && point.revision <= period.lastRevision;
  // An entry has the time of the first point that includes it.
  const startIndex = doneIndex ?? (points.find(mayFollow)?.index ?? Infinity) - 1;
  const end = points[Math.min(points.findLastIndex(mayPrecede) + 1, points.length - 1)] as Stamp;

  const starts = generations
    .map((generation) => ({ ...generation, logs: generation.logs.filter(({ name }) => !damaged.has(name)) }))
    .flatMap((generation) => generation.snapshots.map((snapshot) => ({ generation, snapshot })))
    .filter(({ snapshot }) => !damaged.has(snapshot.name))
    .sort((a, b) => a.snapshot.end.index - b.snapshot.end.index);
  const chainAt = (start: (typeof starts)[number]): Chain =>
    chainThrough(chainFrom(start.generation, start.snapshot), (object) => object.end.index >= end.index);

  const chains: Chain[] = [];
  let hasGap = false;
  let start = starts.findLast(({ snapshot }) => snapshot.end.index <= startIndex) ?? starts[0];
  while (start !== undefined) {
    const chain = chainAt(start);
    chains.push(chain);
    const { index } = chain.end;
    if (index >= end.index) break;
    // Another generation may cover the entries that follow.
    const covering = starts.findLast((each) => each.snapshot.end.index <= index && chainAt(each).end.index > index);
    hasGap ||= covering === undefined;
    start = covering ?? starts.find(({ snapshot }) => snapshot.end.index > index);
  }
  return { chains, end, hasGap };
}
