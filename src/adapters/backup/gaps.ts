/** What a history's objects do not reach: its newest state, or revisions before it. */
import { chainFrom, type Generation, type StoredSnapshot } from './catalog.ts';
import type { History } from './histories.ts';

/** Revisions that cannot be restored, although earlier and later ones can. */
export interface Gap {
  readonly first: number;
  readonly last: number;
}

/** Ascending. What precedes the oldest snapshot has expired, and is no gap. */
export function gapsOf({ generations }: History): Gap[] {
  const spans = generations.flatMap(spansOf).sort((a, b) => a.first - b.first);
  const gaps: Gap[] = [];
  let reached = Infinity;
  for (const [at, { first, last }] of spans.entries()) {
    if (first > reached + 1) gaps.push({ first: reached + 1, last: first - 1 });
    reached = at === 0 ? last : Math.max(reached, last);
  }
  return gaps;
}

/** The revisions of each unbroken chain. */
function spansOf(generation: Generation): Gap[] {
  let reachedIndex = -1;
  return generation.snapshots.flatMap((snapshot) => {
    if (snapshot.end.index <= reachedIndex) return [];
    const { end } = chainFrom(generation, snapshot);
    reachedIndex = end.index;
    return { first: snapshot.end.revision, last: end.revision };
  });
}

export function gapText({ first, last }: Gap): string {
  return first === last ? `revision ${first}` : `revisions ${first} to ${last}`;
}

/** One sentence if the objects show a newer state than can be restored. */
export function unreachableEnd({ newest, end, chain }: History): string | undefined {
  if (end.index > (chain?.end.index ?? -1)) {
    const own = chain?.generation === newest ? ` after revision ${chain.end.revision}` : '';
    const problem = newest.snapshots.length === 0 ? 'no snapshot' : `a gap${own}`;
    return `generation ${newest.text} has log objects up to revision ${end.revision}, but ${problem}`;
  }
  // A writer records that it is idle only at an index that it has stored.
  const idle = newest.clockRecords?.findLast(({ kind }) => kind === 'idle');
  if (idle === undefined || idle.index <= end.index) return undefined;
  return `generation ${newest.text} had reached revision ${idle.revision}, but its objects end at ${end.revision}`;
}

/** An object of the newest state that cannot be read until an operator retrieves it. */
export function archivedObject({ chain }: History): StoredSnapshot | undefined {
  return chain && [chain.snapshot, ...chain.logs].find(({ isArchived }) => isArchived === true);
}
