/**
 * Detects a backup whose newest state is that of a cluster that began empty, while an earlier generation holds data. That
 * happens when all members lose their disks and bootstrap again. A restore of the newest state would then lose everything.
 *
 * The first snapshot of such a cluster need not be empty: clients may have written before the backup was reachable. So
 * a generation counts as begun empty if neither a restore nor the earlier generation's log explains its first state.
 */
import { continues, latestChain, newestChain, type Chain, type Generation } from './catalog.ts';
import { beginsRestored } from './lineage.ts';
import type { RestorePoint } from './names.ts';

/** The newest states of the two generations. */
export interface Shadowing {
  /** What a restore takes by default. */
  readonly newest: Chain;
  /** The newest of the earlier generations whose data `newest` began without. */
  readonly shadowed: Chain;
}

/** `generations`: oldest first. */
export function findShadowing(generations: readonly Generation[]): Shadowing | undefined {
  const chains = generations.flatMap((generation) => newestChain(generation) ?? []);
  const newest = latestChain(chains);
  // Retention keeps a generation's first snapshot for as long as earlier generations exist.
  const start = newest?.generation.snapshots[0]?.end;
  if (newest === undefined || start === undefined || isRestored(newest.generation)) return undefined;
  // Two leaders of one cluster may each begin a generation with the same number. A later bootstrap takes a higher one.
  const earlier = chains.filter(({ generation }) => generation.name.number < newest.generation.name.number);
  // After a restore without a bump, the index may overtake the revision before the cluster begins its next generation.
  if (earlier.some(({ generation }) => isRestored(generation) && continues(newest.generation, generation)))
    return undefined;
  const shadowed = latestChain(earlier.filter((chain) => chain.end.revision > 1 && !mayDescendFrom(start, chain)));
  return shadowed && { newest, shadowed };
}

/** One sentence without advice. */
export function shadowingText({ newest, shadowed }: Shadowing): string {
  return (
    `the newest generation, ${newest.generation.text} (${stateText(newest.end)}), began empty, ` +
    `but the earlier ${shadowed.generation.text} holds data (${stateText(shadowed.end)})`
  );
}

export function stateText({ revision, timeMs }: Pick<RestorePoint, 'revision' | 'timeMs'>): string {
  return `revision ${revision} of ${new Date(timeMs).toISOString()}`;
}

function isRestored({ snapshots: [first] }: Generation): boolean {
  return first !== undefined && beginsRestored(first.end);
}

/**
 * Whether `start` may be the chain's last state restored without a bump, or a later term of a log that held some of
 * its data. Tags are no evidence, because those of release 0.2.0 do not name the cluster.
 */
function mayDescendFrom(start: RestorePoint, { generation: { snapshots, logs }, end: last }: Chain): boolean {
  if (start.revision === last.revision) return true;
  return [...snapshots, ...logs].some(({ end }) => {
    const revisions = start.revision - end.revision;
    return end.revision > 1 && start.term > end.term && revisions >= 0 && revisions <= start.index - end.index;
  });
}
