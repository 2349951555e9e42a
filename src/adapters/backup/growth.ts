/** Evidence, for a recovery, that a cluster went on after it was replaced or given up. */
import { lastRestorePoint, type Generation } from './catalog.ts';
import { readHistories, type History } from './histories.ts';
import { clusterTagOf } from './names.ts';

/** Whether a state of that cluster has writes that were unknown when `history` was restored from it. */
export function hasOutgrown({ generations, newest }: History, clusterTag: string, revision: number): boolean {
  // A restore may keep the cluster ID.
  const isOwn =
    clusterTagOf(newest.name) === clusterTag && revision >= (generations[0]?.snapshots[0]?.end.revision ?? 0);
  const origin = generations.flatMap(({ origins = [] }) => origins).findLast((each) => each.clusterTag === clusterTag);
  return !isOwn && revision > (origin?.lastRevision ?? Infinity);
}

export interface Growth {
  readonly generation: Generation;
  /** `replaced`: of the replaced cluster. `sibling`: of a history beside its own. `other`: possibly of its successor. */
  readonly kind: 'replaced' | 'sibling' | 'other';
}

/** The generations that got entries between two listings. Only a cluster with a quorum commits entries. */
export function growthBetween(
  before: readonly Generation[],
  after: readonly Generation[],
  replacedTag: string | undefined,
): Growth[] {
  const ends = new Map(before.map((generation) => [generation.text, lastRestorePoint(generation)?.index]));
  const isOpen = readHistories(after).some(
    ({ state, newest }) => state === 'open' && clusterTagOf(newest.name) === replacedTag,
  );
  return after
    .filter((generation) => (lastRestorePoint(generation)?.index ?? 0) > (ends.get(generation.text) ?? 0))
    .map((generation) => {
      if (clusterTagOf(generation.name) === replacedTag) return { generation, kind: 'replaced' };
      return { generation, kind: isOpen ? 'sibling' : 'other' };
    });
}
