import { writeFileSync } from 'node:fs';
import type { UserConsoleLog } from 'vitest';
import type { Reporter, TestCase, TestModule, Vitest } from 'vitest/node';

export interface TestTally {
  readonly passed: number;
  /** The file and title of each skipped test, with the reason. */
  readonly skipped: readonly string[];
}

const PROGRESS_MS = 30_000;
const SLOWEST_FILES = 15;

/**
 * Prints the progress, and each reason for a skip once. A reason is the note of `skip()`, or a line `skipped: …` that
 * the file has logged, as `lacks()` does. A skip without a reason fails the run.
 *
 * With CI=true, it also lists the slowest files, and fails a run in which no test passed. It writes the tally to
 * TEST_TALLY_FILE for the release check.
 */
export class SummaryReporter implements Reporter {
  #vitest!: Vitest;
  /** The logged reasons, by the ID of the file. */
  readonly #logged = new Map<string, Set<string>>();
  readonly #files = { all: 0, ended: 0 };
  #progressAtMs = performance.now();

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onTestRunStart(files: readonly unknown[]): void {
    this.#files.all = files.length;
  }

  onUserConsoleLog({ content, taskId = '' }: UserConsoleLog): void {
    const id = this.#vitest.state.idMap.get(taskId)?.file.id ?? taskId;
    for (const [, reason = ''] of content.matchAll(/^skipped: (.*)$/gm)) {
      this.#logged.set(id, (this.#logged.get(id) ?? new Set<string>()).add(reason));
    }
  }

  onTestModuleEnd(): void {
    this.#files.ended++;
    if (performance.now() - this.#progressAtMs < PROGRESS_MS) return;
    this.#progressAtMs = performance.now();
    console.log(`${this.#files.ended} of ${this.#files.all} files done`);
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const passed = modules.flatMap(({ children }) => [...children.allTests('passed')]).length;
    const skipped = modules.flatMap(({ children }) => [...children.allTests('skipped')]);
    const logged = [...this.#logged.values()].flatMap((reasons) => [...reasons]);
    const reasons = new Set([...logged, ...skipped.flatMap((test) => this.#reasonsOf(test))]);
    for (const reason of [...reasons].sort()) console.log(`skipped: ${reason}`);

    // A title pattern and a failed hook skip tests too.
    const isFiltered = this.#vitest.config.testNamePattern !== undefined;
    for (const test of isFiltered ? [] : skipped) {
      if (test.module.ok() && this.#reasonsOf(test).length === 0) fail(`skipped without a reason: ${titleOf(test)}`);
    }

    const tally: TestTally = {
      passed,
      skipped: skipped.map((test) => `${titleOf(test)} (${this.#reasonsOf(test).join('; ')})`),
    };
    const file = process.env['TEST_TALLY_FILE'];
    if (file !== undefined) writeFileSync(file, JSON.stringify(tally));
    if (process.env['CI'] !== 'true') return;
    if (passed === 0) fail('no test passed, which is a failure with CI=true');
    else printSlowest(modules);
  }

  #reasonsOf(test: TestCase): string[] {
    const result = test.result();
    return result.state === 'skipped' && result.note ? [result.note] : [...(this.#logged.get(test.module.id) ?? [])];
  }
}

function titleOf(test: TestCase): string {
  return `${test.module.relativeModuleId} > ${test.fullName}`;
}

function fail(message: string): void {
  console.error(message);
  process.exitCode = 1;
}

function printSlowest(modules: readonly TestModule[]): void {
  const seconds = (module: TestModule): number => module.diagnostic().duration / 1000;
  console.log('slowest files:');
  for (const module of modules.toSorted((a, b) => seconds(b) - seconds(a)).slice(0, SLOWEST_FILES)) {
    console.log(`${seconds(module).toFixed(0).padStart(6)} s  ${module.relativeModuleId}`);
  }
}
