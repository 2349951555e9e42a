/** `npm run release:check [-- PART...]`: runs the tests that CI omits (docs/internals/testing.md). */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { TestTally } from '../../test/support/summary-reporter.ts';
import { PARTS, type Part } from './parts.ts';
import { exitStatus, resultOf, summary, type PartResult } from './report.ts';

const REPO = join(import.meta.dirname, '../..');
const TALLIES = join(REPO, '.cache/release-check');

function run({ name, summary, script: [script = '', ...args], env, missing }: Part): PartResult {
  const reason = missing?.(process.env);
  if (reason !== undefined) return { name, outcome: 'skipped', detail: reason, skippedTests: [] };
  console.log(`\n== ${name}: ${summary}`);
  const file = join(TALLIES, `${name}.json`);
  mkdirSync(TALLIES, { recursive: true });
  rmSync(file, { force: true });
  const { status } = spawnSync('npm', ['run', '--silent', script, '--', ...args], {
    cwd: REPO,
    stdio: 'inherit',
    env: { ...process.env, ...env, TEST_TALLY_FILE: file },
  });
  return resultOf(name, status, existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as TestTally) : undefined);
}

function main(names: readonly string[]): number {
  const unknown = names.find((name) => !PARTS.some((part) => part.name === name));
  if (unknown !== undefined) {
    if (unknown !== '--help') console.error(`unknown part ${JSON.stringify(unknown)}`);
    console.error('usage: npm run release:check [-- PART...]\n');
    for (const { name, summary } of PARTS) console.error(`  ${name.padEnd(15)}${summary}`);
    return unknown === '--help' ? 0 : 2;
  }
  const selected = PARTS.filter(({ name }) => names.length === 0 || names.includes(name));
  const unselected = PARTS.filter((part) => !selected.includes(part)).map(({ name }) => name);
  const results = selected.map(run);
  console.log(`\n${summary(results, unselected)}`);
  return exitStatus(results);
}

process.exitCode = main(process.argv.slice(2));
