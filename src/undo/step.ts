/** The parts of a plan. */
import type { Write } from './history.ts';
import type { ObjectInfo, SkipReason } from './objects.ts';

export interface Step extends Write {
  readonly action: 'recreate' | 'revert' | 'remove';
  /** The revision that first created the key. */
  readonly createRevision: number;
  readonly object: ObjectInfo | undefined;
}

/** Something that undo does not bring back. `reason` is safe to print. */
export interface Problem {
  readonly key: Uint8Array;
  readonly reason: string;
}

/** The result of comparing the earlier state with the cluster. */
export interface Differences {
  readonly steps: readonly Step[];
  readonly skipped: ReadonlyMap<SkipReason, number>;
  readonly problems: readonly Problem[];
}
