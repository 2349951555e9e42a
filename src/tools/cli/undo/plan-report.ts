/** A plan as `quorate undo` prints it. It never contains a value. */
import { keyText, safeText } from '#core/base/key-text.ts';
import { SKIPPED, type SkipReason } from '../../undo/objects.ts';
import { selectorText } from '../../undo/selector.ts';
import type { Problem, Related, Step } from '../../undo/step.ts';
import type { SourcedPlan, UndoContext } from './plan-source.ts';
import { inheritedWords, rootText, selectionWords } from './undo-options.ts';
import { shellText } from './undo-text.ts';

export interface ReportedProblem {
  readonly key: string;
  readonly reason: string;
}

/** What `-w json` prints. All texts are safe to print. */
export interface PlanReport {
  readonly source: string;
  readonly revision: number;
  readonly deletion: string | undefined;
  readonly etcdPrefix: string;
  readonly plannedAt: number;
  /** In the order of writing. */
  readonly steps: readonly { readonly action: Step['action']; readonly key: string }[];
  readonly skipped: Readonly<Partial<Record<SkipReason, number>>>;
  readonly problems: readonly ReportedProblem[];
  readonly warnings: readonly string[];
  readonly blockers: readonly string[];
  /** Missing keys that the plan omits, with the arguments of the undo that restores them. */
  readonly related: readonly (Pick<Related, 'reason' | 'keys'> & { readonly options: readonly string[] })[];
  /** What the operator must do before and after the undo. */
  readonly before: readonly string[];
  readonly afterwards: readonly string[];
  /** Present with --apply, unless there are blockers. */
  readonly applied?: {
    readonly done: number;
    readonly problems: readonly ReportedProblem[];
    readonly error: string | undefined;
  };
}

const RESTART_BEFORE =
  'Restart kube-controller-manager first. Its garbage collector remembers deleted owners, and may delete their restored dependents again.';
const RELATED = {
  otherPrefix: 'under another Kubernetes prefix, which may belong to another cluster. To restore them afterwards',
  dependents: 'dependents, which were deleted with their owners. To restore them together, use this command',
} as const;

export function planReport({ args, options }: UndoContext, plan: SourcedPlan, plannedAt: number): PlanReport {
  const { source, revision, warnings, blockers, afterwards } = plan;
  return {
    source,
    revision,
    deletion: options.deletion && safeText(selectorText(options.deletion)),
    etcdPrefix: rootText(plan.root),
    plannedAt,
    steps: plan.groups.flat().map(({ action, key }) => ({ action, key: keyText(key) })),
    skipped: Object.fromEntries(plan.skipped),
    problems: plan.problems.map(reportedProblem),
    warnings,
    blockers,
    related: plan.related.map((related) => ({
      reason: related.reason,
      keys: related.keys,
      options: [
        ...inheritedWords(args),
        ...selectionWords({ ...related, withDependents: related.reason === 'dependents', namesRoot: true }, revision),
      ],
    })),
    before: adviceBefore(plan),
    afterwards,
  };
}

function adviceBefore({ controllers, mayHaveOwned }: SourcedPlan): string[] {
  if (controllers === undefined) return mayHaveOwned ? [RESTART_BEFORE] : [];
  return [
    'Stop these controllers, and any other that writes to this cluster, until the rewind is done. Its API servers keep running.',
    ...controllers.map((controller) => `    ${controller}`),
  ];
}

export function reportedProblem({ key, reason }: Problem): ReportedProblem {
  return { key: keyText(key), reason };
}

/** One line for each key, then the totals. */
export function* planLines({
  steps,
  problems,
  skipped,
  related,
  revision,
  deletion,
  source,
}: PlanReport): Generator<string> {
  const counts = { recreate: 0, revert: 0, remove: 0 };
  for (const { action, key } of steps) {
    counts[action]++;
    yield `${action.padEnd(8)}  ${key}`;
  }
  yield* problems.map(problemLine);
  const subject = deletion === undefined ? 'the state at' : 'the deletion after';
  yield `Plan for ${subject} revision ${revision}, from ${source}: recreate ${counts.recreate}, revert ${counts.revert}, remove ${counts.remove}.`;
  for (const [reason, count] of Object.entries(skipped)) yield `Skipped ${count}: ${SKIPPED[reason as SkipReason]}.`;
  for (const { reason, keys, options } of related) {
    yield `Omitted ${keys}: ${RELATED[reason]}:`;
    yield `    quorate undo ${shellText(options)}`;
  }
}

export function problemLine({ key, reason }: ReportedProblem): string {
  return `problem   ${key}: ${reason}`;
}
