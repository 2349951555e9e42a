/** What a member notes about a lost log, for its next start. */
import { expect, test } from 'vitest';
import {
  markRejoining,
  markRolledBack,
  rejoiningMark,
  removeRejoiningMark,
} from '../../../src/bootstrap/rejoining-mark.ts';
import { DATA_DIR, DataDirectory } from './data-directory.ts';

test.each([
  { isLearner: true, otherOfTwo: undefined },
  { isLearner: false, otherOfTwo: undefined },
  { isLearner: false, otherOfTwo: 0xabcn },
])('a loss that turns out to be certain stays so: %o', (who) => {
  const { files } = new DataDirectory();
  markRejoining(files, DATA_DIR, { isCertain: false, ...who });
  const mark = rejoiningMark(files, DATA_DIR);
  expect(mark).toMatchObject({ isCertain: false, ...who });
  mark?.onCertain?.();
  expect(rejoiningMark(files, DATA_DIR)).toMatchObject({ isCertain: true, ...who });
  removeRejoiningMark(files, DATA_DIR);
  expect(rejoiningMark(files, DATA_DIR)).toBeUndefined();
});

test('a rollback is recorded with its term, and without a role', () => {
  const { files } = new DataDirectory();
  markRolledBack(files, DATA_DIR, 7);
  const expected = { isCertain: true, isLearner: false, otherOfTwo: undefined, rollbackTerm: 7 };
  expect(rejoiningMark(files, DATA_DIR)).toEqual(expected);
});
