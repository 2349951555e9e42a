/**
 * The histories in a backup form a tree. A branch is one cluster's log, in one or more generations, and each restore
 * begins another. If the replaced cluster took writes afterwards, neither branch holds all that the other does.
 */
import { lastRestorePoint, latestChain, newestChain, type Chain, type Generation } from './catalog.ts';
import { clusterTagOf, haveSameCluster, type RestorePoint } from './names.ts';
import type { Origin } from './origin.ts';

export interface Branch {
  readonly clusterTag: string;
  readonly generations: readonly Generation[];
  readonly origins: readonly Origin[];
  readonly newest: Chain;
  readonly startMs: number;
  /** The earliest point with the highest revision. An election adds an entry, but no write. */
  readonly lastWrite: RestorePoint;
}

/** Oldest first, as are `generations`. A branch without a snapshot is left out. */
export function branchesOf(generations: readonly Generation[]): Branch[] {
  const groups: Generation[][] = [];
  for (const generation of generations) {
    const group = groups.findLast((each) => each.some((earlier) => shareLog(generation, earlier)));
    if (group === undefined) groups.push([generation]);
    else group.push(generation);
  }
  return groups.flatMap((group) => {
    const newest = latestChain(group.flatMap((generation) => newestChain(generation) ?? []));
    const points = group.flatMap(({ snapshots, logs }) => [...snapshots, ...logs]).map(({ end }) => end);
    const [lastWrite] = points.toSorted((a, b) => b.revision - a.revision || a.timeMs - b.timeMs);
    if (newest === undefined || lastWrite === undefined) return [];
    const origins = group.flatMap((generation) => generation.origins ?? []);
    const clusterTag = clusterTagOf(newest.generation.name);
    return { clusterTag, generations: group, origins, newest, startMs: points[0]?.timeMs ?? 0, lastWrite };
  });
}

/** A restored cluster may have the old ID, but its revision was raised by more than its entries explain. */
function shareLog(later: Generation, earlier: Generation): boolean {
  const [start, end] = [(later.snapshots[0] ?? later.logs[0])?.end, lastRestorePoint(earlier)];
  if (start === undefined || end === undefined || !haveSameCluster(later.name, earlier.name)) return false;
  return Math.abs(start.revision - end.revision) <= Math.abs(start.index - end.index);
}

/** The branches that no later one has replaced, and the one that `restore` would take. */
export function openBranches(generations: readonly Generation[]): Branch[] {
  const branches = branchesOf(generations);
  const latest = latestChain(branches.map(({ newest }) => newest));
  return branches.filter(
    (branch, at) => branch.newest === latest || !branches.slice(at + 1).some((later) => replaces(later, branch)),
  );
}

/** Without a record of the origin, only the writers' clocks say whether `earlier` had ended. */
function replaces(later: Branch, { clusterTag, lastWrite }: Branch): boolean {
  const known = replacedRevision(later, clusterTag);
  return known === undefined ? lastWrite.timeMs <= later.startMs : lastWrite.revision <= known;
}

/** Up to which revision `branch` has replaced that cluster. undefined unless it records that cluster as its origin. */
function replacedRevision({ origins }: Branch, clusterTag: string): number | undefined {
  return origins.findLast((origin) => origin.clusterTag === clusterTag)?.lastRevision;
}

/** Whether a state of that cluster has writes that were unknown when `branch` was restored from it. */
export function hasOutgrown(branch: Branch, clusterTag: string, revision: number): boolean {
  // A restore may keep the cluster ID.
  const isOwn =
    branch.clusterTag === clusterTag && revision >= (branch.generations[0]?.snapshots[0]?.end.revision ?? 0);
  return !isOwn && revision > (replacedRevision(branch, clusterTag) ?? Infinity);
}

/** For a cluster that is restored from `revision` of `source`, which is one of `generations`. */
export function originOf(generations: readonly Generation[], source: Generation, revision: number): Origin {
  const branch = branchesOf(generations).find((each) => each.generations.some(({ text }) => text === source.text));
  return { clusterTag: clusterTagOf(source.name), revision, lastRevision: branch?.lastWrite.revision ?? revision };
}

export interface Growth {
  readonly generation: Generation;
  /** `replaced`: of the replaced cluster. `sibling`: of a branch beside its own. `other`: possibly of its successor. */
  readonly kind: 'replaced' | 'sibling' | 'other';
}

/** The generations that got entries between two listings. Only a cluster with a quorum commits entries. */
export function growthBetween(
  before: readonly Generation[],
  after: readonly Generation[],
  replacedTag: string | undefined,
): Growth[] {
  const ends = new Map(before.map((generation) => [generation.text, lastRestorePoint(generation)?.index]));
  const isOpen = openBranches(after).some(({ clusterTag }) => clusterTag === replacedTag);
  return after
    .filter((generation) => (lastRestorePoint(generation)?.index ?? 0) > (ends.get(generation.text) ?? 0))
    .map((generation) => {
      if (clusterTagOf(generation.name) === replacedTag) return { generation, kind: 'replaced' };
      return { generation, kind: isOpen ? 'sibling' : 'other' };
    });
}
