/** Orders generations by their stamps, to find the one that holds a past time. histories.ts says which one is current. */
import { byAge, lastRestorePoint, type Generation } from './catalog.ts';
import { haveSameCluster, type RestorePoint } from './names.ts';
import { elapsedAtIndex, timelineOf } from './timeline.ts';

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
