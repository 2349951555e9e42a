/** The table in docs/production.md that relates fio's result to the benchmark's kinds of disk. */
import { must } from '#core/base/assert.ts';
import { type ProfileName, PROFILES } from '../disks/profiles.ts';
import { rounded, table } from './markdown.ts';
import type { Results } from './results.ts';
import { fioOn } from './selection.ts';
import { find } from './summary.ts';

/** etcd's recommendation. */
const SYNC_P99_MS_MAX = 10;

export function diskTable(runs: readonly Results[]): string {
  const body = Object.entries(PROFILES).map(([name, { iops }]) => {
    const { selection, row } = find(runs, fioOn(name as ProfileName));
    const p99Ms = must(row.quorate, "fio's result").median;
    const limit = iops === 0 ? 'any' : iops.toLocaleString('en');
    return [selection.label, limit, rounded(p99Ms), p99Ms < SYNC_P99_MS_MAX ? 'yes' : 'no'];
  });
  return table(['disk'], ['IOPS', "fio's p99, ms", `below ${SYNC_P99_MS_MAX} ms`], body).join('\n');
}
