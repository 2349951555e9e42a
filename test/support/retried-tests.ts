import type { Reporter, TestModule } from 'vitest/node';

/** Reports the tests that passed only on a retry. Vitest does not mention fast ones. */
export class RetriedTests implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    for (const module of modules) {
      for (const test of module.children.allTests('passed')) {
        if (test.diagnostic()?.flaky !== true) continue;
        const errors = test.result().errors ?? [];
        console.log(`failed at first, then passed: ${module.relativeModuleId} > ${test.fullName}`);
        for (const { message, stack } of errors) console.log(`  ${message}\n${stack ?? ''}`);
      }
    }
  }
}
