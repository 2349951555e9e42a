/** docs/observability.md and its list of metrics name exactly the metrics that the sources register, and the alerts that are shipped. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CAPACITY_REMEDIES, RECENT_REFUSAL_SECONDS } from '#core/base/refusal-reports.ts';
import { LIMITS } from '#server/callers/refusals.ts';
import { SELF_CHECK_PROBLEMS } from '#core/base/self-check.ts';
import { dashboardQueries } from '../../support/grafana.ts';
import { promqlUse } from '../../support/promql.ts';

const REPO = join(import.meta.dirname, '../../..');
const read = (path: string): string => readFileSync(join(REPO, path), 'utf8');
const page = read('docs/observability.md') + read('docs/internals/metrics.md');

function names(text: string, pattern: RegExp): string[] {
  return [...new Set(Array.from(text.matchAll(pattern), ([, name = '']) => name))].sort();
}

const sources = globSync(['src/{adapters,member,server}/**/*.ts', 'src/core/base/request-waits.ts'], { cwd: REPO })
  .map(read)
  .join('\n');

test('the Grafana dashboard names only registered metrics, and only of the selected members', () => {
  const selectors = dashboardQueries('job').flatMap(({ expression }) => promqlUse(expression).selectors);
  expect(selectors.length).toBeGreaterThan(25);
  expect(selectors.filter(({ metric }) => !sources.includes(`'${metric}'`))).toEqual([]);
  expect(selectors.filter(({ matchers }) => !matchers.some(({ label }) => label === 'instance'))).toEqual([]);
});

test("the page lists every metric that is not etcd's, and no other", () => {
  // Also matches the start of a name that is built from parts, which this test could not check.
  const registered = names(sources, /['`]((?:quorate|nodejs)_\w*)(?:'|\$\{)/g);
  expect(registered).toContain('quorate_build_info');
  expect(names(page, /`((?:quorate|nodejs)_\w+)/g)).toEqual(registered);
});

test('the page lists every shipped alert, and no other', () => {
  const shipped = names(read('deploy/prometheus/quorate-rules.yaml'), /- alert: (\w+)/g);
  expect(shipped).toContain('quorateDiskStalled');
  expect(names(page, /`(quorate[A-Z]\w+)`/g)).toEqual(shipped);
});

test('the page lists every problem of the self-checks', () => {
  const problems = Object.values(SELF_CHECK_PROBLEMS).flatMap((check) => Object.keys(check));
  expect(problems.filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
});

test("the alert on refusals has doctor's limits, window and remedies", () => {
  const rules = read('deploy/prometheus/quorate-rules.yaml');
  expect(rules).toContain(`{limit=~"${Object.keys(CAPACITY_REMEDIES).join('|')}"}`);
  expect(rules).toContain(`quorate_client_refusal_age_seconds < ${RECENT_REFUSAL_SECONDS}\n`);
  for (const [limit, remedy] of Object.entries(CAPACITY_REMEDIES)) {
    expect(LIMITS).toContain(limit);
    expect(rules).toContain(`"${limit}" }}${remedy}\n`);
  }
});
