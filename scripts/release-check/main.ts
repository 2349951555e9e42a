/** `npm run release:check [-- [--resume] PART...]`: runs the tests that CI omits (docs/internals/testing.md). */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { TestTally } from '../../test/support/summary-reporter.ts';
import { Journal } from './journal.ts';
import { PARTS, type Part } from './parts.ts';
import { exitStatus, resultOf, summary, type PartResult } from './report.ts';

const REPO = join(import.meta.dirname, '../..');
const journal = new Journal(REPO);

function check(part: Part, resumes: boolean): PartResult {
  const { name, missing } = part;
  const earlier = resumes ? journal.recall(name) : undefined;
  if (earlier !== undefined) return earlier;
  const reason = missing?.(process.env);
  if (reason !== undefined) return { name, outcome: 'skipped', detail: reason, skippedTests: [] };
  return journal.record(name, () => run(part));
}

function run({ name, summary, script: [script = '', ...args], env }: Part): PartResult {
  console.log(`\n== ${name}: ${summary}`);
  const file = join(journal.dir, `${name}.json`);
  rmSync(file, { force: true });
  const { status } = spawnSync('npm', ['run', '--silent', script, '--', ...args], {
    cwd: REPO,
    stdio: 'inherit',
    env: { ...process.env, ...env, TEST_TALLY_FILE: file },
  });
  return resultOf(name, status, existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as TestTally) : undefined);
}

function main(args: readonly string[]): number {
  const names = args.filter((arg) => arg !== '--resume');
  const unknown = names.find((name) => !PARTS.some((part) => part.name === name));
  if (unknown !== undefined) {
    if (unknown !== '--help') console.error(`unknown part ${JSON.stringify(unknown)}`);
    console.error('usage: npm run release:check [-- [--resume] PART...]\n');
    for (const { name, summary } of PARTS) console.error(`  ${name.padEnd(16)}${summary}`);
    return unknown === '--help' ? 0 : 2;
  }
  const selected = PARTS.filter(({ name }) => names.length === 0 || names.includes(name));
  const unselected = PARTS.filter((part) => !selected.includes(part)).map(({ name }) => name);
  const results = selected.map((part) => check(part, args.includes('--resume')));
  console.log(`\n${summary(results, unselected)}`);
  return exitStatus(results);
}

process.exitCode = main(process.argv.slice(2));
