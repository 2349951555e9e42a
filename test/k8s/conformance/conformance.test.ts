/** The bookkeeping of `npm run conformance`. */
import { expect, test } from 'vitest';
import { outcomeOf } from './e2e.ts';
import { parseOptions } from './options.ts';
import { Results, type Run } from './results.ts';
import { tempDir } from '../../support/temp-dir.ts';

const SET_UP = { target: 'quorate', e2eVersion: 'v1.37.3', hasSubstitutes: true, killEverySeconds: 0 };
const SOUND: Run = { image: 'a1', kills: 0, equalHashes: 'equal', problems: [] };

test('results are resumed only on request, and only in the same set-up', () => {
  const dir = tempDir('quorate-results-');
  const first = new Results(dir, SET_UP, false);
  first.add('a', 'failed');
  first.save();
  expect(() => new Results(dir, SET_UP, false)).toThrow('add --resume');
  expect(() => new Results(dir, { ...SET_UP, target: 'etcd' }, true)).toThrow('another set-up');
  expect(new Results(dir, SET_UP, true).summary(['a', 'b']).lines).toEqual([
    'failed: a',
    '0 of 2 conformance tests of Kubernetes v1.37.3 passed on quorate.',
    '1 have not run: continue with --resume.',
    "The tests' images were substitutes. This is no certification.",
  ]);
});

test.each([
  ['a passed test and equal hashes', 'passed', [SOUND], true],
  ['a skipped test', 'skipped', [SOUND], false],
  ['no comparison', 'passed', [{ image: 'a1', kills: 0, problems: [] }], false],
  ['different hashes in an earlier run', 'passed', [{ image: 'a1', kills: 0, problems: ['differs'] }, SOUND], false],
] as const)('the verdict on %s', (_, outcome, runs, hasPassed) => {
  const results = new Results(tempDir('quorate-results-'), SET_UP, false);
  results.add('a', outcome);
  results.runs.push(...(runs as readonly Run[]));
  expect(results.summary(['a']).hasPassed).toBe(hasPassed);
});

test.each([
  ['skipped', 0, undefined],
  ['interrupted', 1, undefined],
  ['skipped', 1, 'skipped'],
  ['timedout', 1, 'failed'],
  ['panicked', 1, 'failed'],
])("Ginkgo's state %s after %d attempts is the outcome %s", (State, NumAttempts, outcome) => {
  expect(outcomeOf({ State, NumAttempts })).toBe(outcome);
});

test.each([
  ['--part=3/2', '--part 3/2'],
  ['--kill-every=1m', '--kill-every 1m'],
  ['--target=both', '--target both'],
  ['--parallel=2', 'ginkgo does not exist'],
])('%s is refused', (flag, text) => {
  expect(() => parseOptions([flag], { E2E_TEST: import.meta.filename })).toThrow(text);
});
