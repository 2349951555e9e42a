/** Runs the checker in child processes, because it loads the source in its own way. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PLANTED_BUGS } from './planted-bugs.ts';
import { SCOPES } from './scopes.ts';
import { IS_FULL_LENGTH } from '../support/test-length.ts';

const TIMEOUT = { timeout: 900_000 };

function modelCheck(...args: string[]): Promise<{ readonly hasFailed: boolean; readonly output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args], TIMEOUT, (error, stdout, stderr) =>
      resolve({ hasFailed: error !== null, output: stdout + stderr }),
    );
  });
}

test('the scopes are exhausted without a violation', TIMEOUT, async () => {
  const { hasFailed, output } = await modelCheck(...(IS_FULL_LENGTH ? [] : ['--quick']));
  for (const { name } of SCOPES.filter(({ isSlow }) => IS_FULL_LENGTH || isSlow !== true))
    expect(output).toContain(`${name}: exhausted;`);
  expect(hasFailed).toBe(false);
});

test.each(PLANTED_BUGS)('the checker finds the planted bug $name', TIMEOUT, async ({ name, violations }) => {
  const { hasFailed, output } = await modelCheck('--bug', name);
  for (const [scope, message] of Object.entries(violations))
    expect(output).toMatch(new RegExp(`^${scope}: VIOLATION: .*${message}`, 'm'));
  expect(hasFailed).toBe(true);
});
