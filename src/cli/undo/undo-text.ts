/** The output of `quorate undo`. It never contains a value. */
import { keyText, safeText } from '../../base/key-text.ts';
import { BULK_KEYS_MIN, type Deletion } from '../../undo/deletions.ts';
import type { RevisionSpan } from '../../undo/history.ts';
import { SKIPPED } from '../../undo/objects.ts';
import type { Plan } from '../../undo/plan.ts';
import type { Problem } from '../../undo/step.ts';

export const RESTART_BEFORE =
  'Restart kube-controller-manager first. Its garbage collector remembers deleted owners, and may delete their restored dependents again.';
export const RESTART_AFTER =
  'If you have not restarted kube-controller-manager since the deletion, do so now and repeat this command: its garbage collector may delete owned objects again.';

/** One line for each key, then the totals. */
export function* planLines({ groups, problems, skipped, revision }: Plan, source: string): Generator<string> {
  const counts = { recreate: 0, revert: 0, remove: 0 };
  for (const { action, key } of groups.flat()) {
    counts[action]++;
    yield `${action.padEnd(8)}  ${keyText(key)}`;
  }
  yield* problems.map(problemLine);
  yield `Plan for the state at revision ${revision}, from ${source}: recreate ${counts.recreate}, revert ${counts.revert}, remove ${counts.remove}.`;
  for (const [reason, count] of skipped) yield `Skipped ${count}: ${SKIPPED[reason]}.`;
}

export function problemLine({ key, reason }: Problem): string {
  return `problem   ${keyText(key)}: ${reason}`;
}

/** `further` says how to search more history. */
export function deletionsText(
  { deletions, span }: { deletions: readonly Deletion[]; span: RevisionSpan },
  source: string,
  further: string,
): string {
  const searched = `revisions ${span.first} to ${span.last} of ${source}`;
  if (deletions.length === 0)
    return `No namespace and no ${BULK_KEYS_MIN} or more keys with one prefix were deleted in ${searched}.\n${further}`;
  const rows = deletions.map((deletion) => [
    timeText(deletion.timeMs),
    String(deletion.keys),
    `${deletion.first}-${deletion.last}`,
    `${scopeOption(deletion)} --to-revision=${deletion.first - 1}${'namespace' in deletion && !deletion.isFinished ? '  # still terminating' : ''}`,
  ]);
  return [
    `Bulk deletions in ${searched}:`,
    ...[['BEGAN', 'KEYS', 'REVISIONS', 'UNDO WITH'], ...rows].map((row) => columns(row, [20, 8, 22])),
    further,
  ].join('\n');
}

function scopeOption(deletion: Deletion): string {
  if ('namespace' in deletion) return `--namespace=${shellWord(safeText(deletion.namespace))}`;
  return `--prefix=${shellWord(keyText(deletion.prefix))}`;
}

/** Operators paste these options into a shell. */
function shellWord(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** To the second. A time that comes from a stored value may be out of range. */
export function timeText(timeMs: number | undefined): string {
  const date = new Date(timeMs ?? NaN);
  return Number.isNaN(date.getTime()) ? '-' : date.toISOString().replace(/\.\d+/, '');
}

/** Fixed widths, so that rows can be printed as they are found. */
export function columns(cells: readonly string[], widths: readonly number[]): string {
  return cells
    .map((cell, at) => cell.padEnd(widths[at] ?? 0))
    .join('  ')
    .trimEnd();
}
