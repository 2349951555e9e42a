/** `npm run compliance` on the cluster that kubectl addresses. */
import { readFile } from 'node:fs/promises';
import { expect } from 'vitest';
import { CHECKS } from '../../k8s/compliance/all-checks.ts';
import type { CheckResult } from '../../k8s/compliance/run-checks.ts';
import { run } from './commands.ts';
import { killInTurn } from './kills.ts';

/** With these, the API server compacts and expires events soon enough for every check to run. */
export const SHORT_INTERVALS = { 'etcd-compaction-interval': '20s', 'event-ttl': '15s' };

const RESULTS = '/run/compliance.json';
const KILL_INTERVAL_MS = 20_000;

/** Runs the compliance checks while one member after the other is killed and restarted. Every check must pass. */
export async function expectComplianceUnderKills(members: readonly string[]): Promise<void> {
  const waits = ['--compaction-wait', '300', '--event-ttl', '15', '--patience', '300', '--retry-for', '60'];
  const done = new AbortController();
  const list = run('npm', ['run', '-s', 'compliance', '--', ...waits, '--json', RESULTS]).finally(() => done.abort());
  const [kills] = await Promise.all([killInTurn(members, KILL_INTERVAL_MS, done.signal), list]);
  const { cluster: results } = JSON.parse(await readFile(RESULTS, 'utf8')) as { cluster: CheckResult[] };
  expect(results.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
  expect(results).toHaveLength(CHECKS.length);
  expect(kills).toBeGreaterThan(0);
  console.log(`${results.length} checks passed on ${members.length} member(s), with ${kills} kills`);
}
