/**
 * How the main thread is shared under load. Five components cut their work into slices, one per event-loop iteration. A
 * slice of fixed size would starve its component once iterations are long, so each grows with the other work since the
 * component's last slice. Each component schedules itself: a common scheduler would add latency to all of them.
 */

export interface SliceGrowth {
  /** The slice's size per unit of other work. Both are in milliseconds, unless the rule says otherwise. */
  readonly share: number;
  readonly min: number;
  readonly max: number;
}

export const SLICE_GROWTH = {
  /** ApplyLoop. Other members keep admitting writes, so a member that applies too little falls ever further behind. */
  apply: { share: 1, min: 5, max: 16 },
  /** ApplyLoop, while a watch stream starves. The events of the shortest slice fit into the smallest flow-control window. */
  applyBesideWatch: { share: 1 / 4, min: 0.25, max: 5 },
  /** JobRunner. A put needs several iterations, and waits for a slice in each. */
  job: { share: 1 / 8, min: 0.25, max: 3 },
  /** Committer. A large request takes about 100 iterations, with one slice in each. It must keep up with applying. */
  commit: { share: 0.35, min: 0.35 / 16, max: 8 },
  /** WriteScheduler, for the chunks of large responses. */
  send: { share: 1, min: 0.05, max: 4 },
  /** WriteScheduler, for watch events. Sending a large write to three watchers takes almost as long as the write. */
  stream: { share: 1, min: 0, max: 16 },
  /** WatchDriver, in work units per unit written. Otherwise unsynced watchers would fall ever further behind the writers. */
  watchCatchUp: { share: 8, min: 128, max: 4096 },
} as const satisfies Record<string, SliceGrowth>;

export function grownSlice({ share, min, max }: SliceGrowth, otherWork: number): number {
  return Math.min(Math.max(otherWork * share, min), max);
}
