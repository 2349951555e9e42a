import { writeFileSync } from 'node:fs';
import type { Reporter, TestModule } from 'vitest/node';

export interface TestTally {
  readonly passed: number;
  /** The file and title of each skipped test, with the reason if the test gave one. */
  readonly skipped: readonly string[];
}

/** Writes the tally to TEST_TALLY_FILE for the release check. With CI=true, fails a run in which no test passed. */
export class TallyReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const passed = modules.reduce((sum, { children }) => sum + [...children.allTests('passed')].length, 0);
    const skipped = modules.flatMap(({ children, relativeModuleId }) =>
      Array.from(children.allTests('skipped'), (test) => {
        const result = test.result();
        const reason = result.state === 'skipped' && result.note ? ` (${result.note})` : '';
        return `${relativeModuleId} > ${test.fullName}${reason}`;
      }),
    );
    const file = process.env['TEST_TALLY_FILE'];
    if (file !== undefined) writeFileSync(file, JSON.stringify({ passed, skipped } satisfies TestTally));
    if (process.env['CI'] !== 'true' || passed > 0) return;
    console.error('no test passed, which is a failure with CI=true');
    process.exitCode = 1;
  }
}
