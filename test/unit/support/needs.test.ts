import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { lacks, need, optional, program } from '../../support/needs.ts';

const MET = need('nothing', () => true);
const ABSENT = program('no-such-program');

beforeEach(() => void vi.spyOn(console, 'info').mockImplementation(() => {}));
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

test('an unmet need is reported with its reason', () => {
  vi.stubEnv('CI', '');
  expect([lacks(MET), lacks(MET, ABSENT)]).toEqual([false, true]);
  expect(console.info).toHaveBeenCalledExactlyOnceWith('skipped: needs no-such-program on the PATH');
});

test('with CI=true, an unmet need fails unless it is optional', () => {
  vi.stubEnv('CI', 'true');
  expect(() => lacks(ABSENT)).toThrow('required with CI=true: needs no-such-program');
  expect(lacks(optional(ABSENT))).toBe(true);
});
