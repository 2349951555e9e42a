import { globSync } from 'node:fs';
import { defineConfig } from 'vitest/config';
import { parseCLI } from 'vitest/node';
import { longRank } from './test/suites.ts';
import { LongestFirst } from './test/support/longest-first.ts';
import { RetriedTests } from './test/support/retried-tests.ts';
import { TallyReporter } from './test/support/test-tally.ts';

const ALL = 'test/**/*.test.ts';
const UNIT = 'test/unit/**/*.test.ts';
/**
 * Tests of whole processes depend on how busy the machine is, and CI's may stand still for seconds. Who looks for a fault wants to
 * see the first failure; in CI it is named at the end, and a test that fails twice fails.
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
    // Against tests that hang, on whatever machine: what has to be fast says so itself.
    testTimeout: 90_000,
    hookTimeout: 120_000,
    pool: 'forks',
    reporters: [process.env['TEST_REPORTER'] ?? 'default', new RetriedTests(), new TallyReporter()],
    // Many tests wait for processes and timers: more workers than cores.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    projects: [
      // They leave nothing behind in their process, so that its modules need not be loaded for each file anew.
      { extends: true, test: { name: 'unit', include: [UNIT], exclude: OTHER_SUITE, isolate: false } },
      { extends: true, test: { name: 'system', include: [ALL], exclude: [UNIT, ...OTHER_SUITE], retry: RETRIES } },
    ],
  },
});
