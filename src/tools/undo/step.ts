/** The parts of a plan. */
import type { KeyValue } from '#core/gen/mvccpb.ts';
import type { Write } from './history.ts';
import type { ObjectInfo, SkipReason } from './objects.ts';
import type { Keys } from './scope.ts';
import type { Selector } from './selector.ts';

/** One key's version to restore and its current one. At most one of them is undefined. */
export interface Pair {
  readonly earlier: KeyValue | undefined;
  readonly live: KeyValue | undefined;
  /** A revision from before the deletion. */
  readonly revision: number;
}

export interface Step extends Write {
  readonly action: 'recreate' | 'revert' | 'remove';
  /** The revision that first created the key. */
  readonly createRevision: number;
  readonly object: ObjectInfo | undefined;
  /** Whether it overwrites another Kubernetes object of the same name. */
  readonly replacesObject: boolean;
}

/** Something that undo does not bring back. `reason` is safe to print. */
export interface Problem {
  readonly key: Uint8Array;
  readonly reason: string;
}

/** Missing keys that the plan omits, and the undo that restores them. */
export interface Related extends Keys {
  readonly reason: 'otherPrefix' | 'dependents';
  readonly keys: number;
  readonly root: Uint8Array | undefined;
  readonly selector: Selector | undefined;
}

/** What the stages of planning report beside the steps. All texts are safe to print. */
export interface Findings {
  /** The revision before the deletion. It is earlier than the requested one if a container was terminating then. */
  revision: number;
  /** The request's selector, with the beginning and the end that the history shows. */
  selector?: Selector;
  readonly skipped: Map<SkipReason, number>;
  readonly problems: Problem[];
  readonly warnings: string[];
  /** Why the plan must not be applied now. */
  readonly blockers: string[];
  readonly related: Related[];
  /** The encrypted objects whose chosen version may have a deletionTimestamp. */
  readonly unproven: Uint8Array[];
  /** Whether an encrypted object was deleted outside a termination, so that the start of its deletion is unknown. */
  hasUncheckedVersions?: boolean;
  readonly unusedExclusions: Set<Uint8Array>;
}

export function countSkip({ skipped }: Findings, reason: SkipReason): void {
  skipped.set(reason, (skipped.get(reason) ?? 0) + 1);
}
