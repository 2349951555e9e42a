/** `quorate undo`: lists deletions, or plans an undo and applies it. */
import type { Target } from '#adapters/backup/target.ts';
import { parseGoDurationMs } from '#adapters/config/go-values.ts';
import { applyPlan } from '../../undo/apply.ts';
import { withPrefix } from '../../undo/history.ts';
import { text, type Args } from '../data/command-parts.ts';
import { capacityWarnings } from './capacity.ts';
import { listDeletions } from './list-deletions.ts';
import { planLines, planReport, problemLine, reportedProblem, type PlanReport } from './plan-report.ts';
import { neededPrefix, planFromSource, type UndoContext } from './plan-source.ts';
import { checkSource, withCluster, type CommandContext } from './sources.ts';
import { isSet, undoOptions } from './undo-options.ts';
import { isJson } from './undo-text.ts';

const RESTART_AFTER =
  'If you have not restarted kube-controller-manager since the deletion, do so now and repeat this command: its garbage collector may delete owned objects again.';
const START_AFTER = 'Start the controllers again. Restart any that kept running, because it remembers the later state.';

/** Resolves to the last lines of the output. Rejects if a key that was to be restored is not. */
export function undo(command: CommandContext): Promise<string> {
  const options = undoOptions(command.args, command.output);
  checkSource(command);
  return withCluster(command, withPrefix(neededPrefix(options)).key, (cluster) => {
    const context = { ...command, cluster, options };
    return options.target === undefined ? listDeletions(context) : planAndApply(context, options.target);
  });
}

async function planAndApply(context: UndoContext, target: Target): Promise<string> {
  const { args, cluster, options, output } = context;
  const plannedAt = options.plannedAt ?? (await cluster.currentRevision());
  const plan = await planFromSource({ ...context, target, plannedAt });
  const warnings = [...plan.warnings, ...(await capacityWarnings(cluster, plan.groups.flat(), neededPrefix(options)))];
  let report = planReport(context, { ...plan, warnings }, plannedAt);
  const print = (lines: Iterable<string>): void => {
    for (const line of isJson(args) ? [] : lines) output.out(line);
  };
  print(planLines(report));
  for (const warning of warnings) output.error(`Warning: ${warning}`);
  if (isSet(args, 'apply') && plan.blockers.length === 0) {
    const outcome = await applyPlan(cluster, plan.groups);
    const problems = outcome.problems.map(reportedProblem);
    report = { ...report, applied: { done: outcome.done, problems, error: outcome.error?.message } };
    print(problems.map(problemLine));
    const restart = plan.controllers === undefined ? (plan.mayHaveOwned ? [RESTART_AFTER] : []) : [START_AFTER];
    if (outcome.done > 0) print([...restart, ...plan.afterwards]);
  }
  const failure = failureOf(args, report);
  if (failure === undefined) return isJson(args) ? JSON.stringify(report) : conclusion(args, report);
  if (isJson(args)) output.out(JSON.stringify(report));
  throw new Error(failure);
}

function failureOf(args: Args, report: PlanReport): string | undefined {
  const { blockers, applied, problems } = report;
  if (blockers.length > 0) return `${blockers.join('; ')}. Nothing was changed`;
  if (applied === undefined) return undefined;
  if (applied.error !== undefined)
    return `${applied.error}. At least ${progress(report)}; repeat the command${fixedTarget(args, report)} to continue.${wayBack(args, report)}`;
  const failed = problems.length + applied.problems.length;
  if (failed === 0) return undefined;
  return `${progress(report)}. Keys that are not fully restored: ${failed}; see the lines that begin with "problem".${wayBack(args, report)}`;
}

function conclusion(args: Args, report: PlanReport): string {
  const omitted = report.related.reduce((sum, { keys }) => sum + keys, 0);
  const rest = omitted === 0 ? '' : ` Keys that need the commands above: ${omitted}.`;
  if (report.applied !== undefined) return `Done: ${progress(report)}.${rest}${wayBack(args, report)}`;
  if (report.steps.length === 0) return `There is nothing to write.${rest}`;
  const guard =
    isSet(args, 'revert-modified') || isSet(args, 'remove-newer') ? ` --planned-at=${report.plannedAt}` : '';
  return [
    ...report.before,
    ...report.afterwards,
    `Nothing was changed. To carry out this plan, add --apply${guard}${fixedTarget(args, report)}`,
  ].join('\n');
}

/** A failed run names it too, because a repetition starts from the half-rewound state. */
function wayBack(args: Args, { plannedAt }: PlanReport): string {
  return isSet(args, 'rewind') ? ` To take the rewind back, rewind with --to-revision=${plannedAt}.` : '';
}

/** A time such as 10m means another state in the next run. */
function fixedTarget(args: Args, { revision }: PlanReport): string {
  const isRelative = parseGoDurationMs(text(args, 'to-time')) !== undefined;
  return isRelative ? ` with --to-revision=${revision} in place of --to-time` : '';
}

function progress({ applied, steps }: PlanReport): string {
  return `${applied?.done ?? 0} of ${steps.length} planned changes were made`;
}
