import { defineConfig } from 'vitest/config';
import { parseCLI } from 'vitest/node';
import { chosenSuites, SUITES } from './test/suites.ts';
import { LongestFirst } from './test/support/longest-first.ts';
import { SummaryReporter } from './test/support/summary-reporter.ts';
import { WAIT_MS } from './test/support/until.ts';

const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)]);
const suites =
  options.project === undefined
    ? chosenSuites(process.env['TEST_SUITE'] ?? 'short', filter.length > 0)
    : Object.keys(SUITES);

export default defineConfig({
  test: {
    // Only guards against hangs.
    testTimeout: 90_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: WAIT_MS } },
    pool: 'forks',
    setupFiles: ['test/support/equal-bytes.ts'],
    // Servers inherit these.
    env: { QUORATE_POISON_BUFFERS: '1', QUORATE_CHECK_POOL: '1' },
    // A test counts objects with the experimental v8.queryObjects().
    execArgv: ['--disable-warning=ExperimentalWarning'],
    reporters: [new SummaryReporter(), process.env['TEST_REPORTER'] ?? 'minimal'],
    // More workers than cores, because many tests wait for processes and timers.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    coverage: {
      include: ['src/**/*.ts'],
      exclude: ['src/core/gen/**'],
      reporter: ['text-summary', 'html', 'json'],
      reportOnFailure: true,
    },
    projects: suites.map((name) => ({ extends: true, test: { name, ...SUITES[name] } })),
  },
});
