import Table from 'cli-table3';
import { shown } from './growth.ts';
import type { SoakResult } from './soak.ts';

/** Empty if the soak has passed. */
export function failuresOf({ trends, problems }: SoakResult): string[] {
  const growing = trends.filter(({ isGrowing }) => isGrowing);
  return [...growing.map(({ owner, measure }) => `growth in ${owner}: ${measure}`), ...problems];
}

export function report(result: SoakResult): string {
  const head = ['', '', 'third quarter', 'fourth quarter', 'allowed rise'];
  const table = new Table({ head, style: { head: [], border: [], compact: true } });
  for (const { owner, measure, before, after, allowed } of result.trends) {
    table.push([owner, measure, ...[before, after, allowed].map((value) => shown(measure, value))]);
  }
  const failures = failuresOf(result);
  const verdict = failures.length === 0 ? ['passed'] : failures.map((failure) => `FAILED: ${failure}`);
  return [table.toString(), result.summary, ...verdict].join('\n');
}
