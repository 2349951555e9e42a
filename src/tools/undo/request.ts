/** What the operator asks undo to do. */
import { startsWithBytes } from '#core/base/bytes.ts';
import type { Roots } from '#core/kubernetes/roots.ts';
import type { Cluster, History } from './history.ts';
import type { Scope } from './scope.ts';
import type { Selector } from './selector.ts';
import type { Findings } from './step.ts';

export interface UndoRequest {
  readonly cluster: Cluster;
  /** Holds the earlier state: the cluster itself, its backup or a snapshot. */
  readonly history: History;
  readonly scope: Scope;
  /** Includes the scope's root. Planning adds the roots that it comes across. */
  readonly roots: Roots;
  /** The state to restore. With `deletion`, the revision before that began. */
  readonly revision: number;
  /** Limits the undo to the keys of one deletion. */
  readonly deletion: Selector | undefined;
  /** With `deletion`: also the objects that the garbage collector deleted as a result, even outside the scope. */
  readonly withDependents: boolean;
  /** The prefixes of the keys to leave alone. */
  readonly excluded: readonly Uint8Array[];
  /** A key that was written after this revision of the cluster is neither reverted nor removed. */
  readonly plannedAt: number;
  readonly revertModified: boolean;
  readonly removeNewer: boolean;
  /** With both of those: the exact state, including the deletions that were under way. The controllers are stopped. */
  readonly isRewind: boolean;
  /** The limit of the plan's memory. */
  readonly planBytesMax: number;
}

/** The memory of a step or a problem, beside its key and value. */
export const ENTRY_BYTES = 1000;

export function checkPlanSize({ planBytesMax }: UndoRequest, bytes: number): void {
  if (bytes <= planBytesMax) return;
  const limit = `${planBytesMax / 2 ** 20} MiB`;
  throw new Error(
    `the plan exceeds ${limit}, and nothing was changed: undo one namespace or a longer prefix at a time`,
  );
}

/** Returns whether the key is excluded, and records the exclusions that had this effect. */
export function applyExclusions({ excluded }: UndoRequest, key: Uint8Array, findings: Findings): boolean {
  const matching = excluded.filter((prefix) => startsWithBytes(key, prefix));
  for (const prefix of matching) findings.unusedExclusions.delete(prefix);
  return matching.length > 0;
}
