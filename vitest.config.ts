import { globSync } from 'node:fs';
import { defineConfig } from 'vitest/config';
import { parseCLI } from 'vitest/node';
import { longRank } from './test/suites.ts';
import { LongestFirst } from './test/support/longest-first.ts';
import { RetriedTests } from './test/support/retried-tests.ts';
import { TallyReporter } from './test/support/test-tally.ts';
import { WAIT_MS } from './test/support/until.ts';

const ALL = 'test/**/*.test.ts';
const UNIT = 'test/unit/**/*.test.ts';
/**
 * Tests with real processes depend on the machine's load, and a CI machine may stall for seconds. So CI retries a test
 * once, and lists the retried tests at the end. Local runs show the first failure.
 */
const RETRIES = process.env.CI === 'true' ? 1 : 0;

/** scripts/test.mjs names a suite. A path on the command line selects files from both. */
const SUITE =
  parseCLI(['vitest', ...process.argv.slice(2)]).filter.length === 0 ? process.env['TEST_SUITE'] : undefined;
const OTHER_SUITE = globSync(ALL, { cwd: import.meta.dirname }).filter(
  (path) => SUITE === (longRank(path) === -1 ? 'long' : 'short'),
);

export default defineConfig({
  test: {
    // Only a guard against hangs. A test that must be fast asserts that itself.
    testTimeout: 90_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: WAIT_MS } },
    pool: 'forks',
    reporters: [process.env['TEST_REPORTER'] ?? 'default', new RetriedTests(), new TallyReporter()],
    // More workers than cores, because many tests wait for processes and timers.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    projects: [
      // Unit tests leave no state in their process, so they share loaded modules across files.
      { extends: true, test: { name: 'unit', include: [UNIT], exclude: OTHER_SUITE, isolate: false } },
      { extends: true, test: { name: 'system', include: [ALL], exclude: [UNIT, ...OTHER_SUITE], retry: RETRIES } },
    ],
  },
});
