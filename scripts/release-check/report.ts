/** Turns the results of the parts into the release check's summary and exit status. */
import type { TestTally } from '../../test/support/summary-reporter.ts';

export interface PartResult {
  readonly name: string;
  readonly outcome: 'passed' | 'failed' | 'skipped';
  readonly detail: string;
  readonly skippedTests: readonly string[];
  readonly seconds?: number;
  /** An earlier run produced it, on the same sources. */
  readonly isResumed?: boolean;
}

export const EXIT_FAILED = 1;
export const EXIT_INCOMPLETE = 3;

/** `tally` is undefined if the script ended without starting vitest. A part in which no test ran has not passed. */
export function resultOf(name: string, status: number | null, tally: TestTally | undefined): PartResult {
  const { passed = 0, skipped: skippedTests = [] } = tally ?? {};
  if (status !== 0) return { name, outcome: 'failed', detail: `exit status ${status ?? 'unknown'}`, skippedTests };
  if (passed === 0) return { name, outcome: 'skipped', detail: 'no test ran; the reason is above', skippedTests };
  return { name, outcome: 'passed', detail: `${passed} tests passed, ${skippedTests.length} skipped`, skippedTests };
}

/** `unselected`: the parts that the command line left out. */
export function summary(results: readonly PartResult[], unselected: readonly string[]): string {
  const lines = results.flatMap(({ name, skippedTests }) =>
    skippedTests.length === 0 ? [] : [`Skipped in ${name}:`, ...skippedTests.map((test) => `  ${test}`), ''],
  );
  lines.push(...results.map(lineOf));
  if (unselected.length > 0) lines.push(`not selected: ${unselected.join(', ')}`);
  return lines.join('\n');
}

function lineOf({ name, outcome, detail, seconds, isResumed }: PartResult): string {
  const time =
    seconds === undefined ? '' : ` (${(seconds / 60).toFixed(1)} min${isResumed ? ', in an earlier run' : ''})`;
  return `${outcome.padEnd(8)}${name}: ${detail}${time}`;
}

export function exitStatus(results: readonly PartResult[]): number {
  if (results.some(({ outcome }) => outcome === 'failed')) return EXIT_FAILED;
  return results.some(({ outcome }) => outcome === 'skipped') ? EXIT_INCOMPLETE : 0;
}
