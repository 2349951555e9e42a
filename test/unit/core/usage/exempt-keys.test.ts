import { expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { ExemptKeys } from '#core/usage/exempt-keys.ts';
import { Grouping } from '#core/usage/grouping.ts';

test.each([
  ['/tenant/', 1, true],
  ['/registry/', 1, true],
  ['/registry/secrets/', 1, false],
  ['/tenant/', 0, false],
  ['/registry/', 0, false],
])(
  'masterleases/ directly under %s, with a quota of %i on that prefix, is exempt from the quota: %s',
  (prefix, limit, isExempt) => {
    const exempt = new ExemptKeys(new Grouping(), [{ prefix, limit }]);
    expect(exempt.prefixOf(Buffer.from(`${prefix}masterleases/a`), EMPTY) !== undefined).toBe(isExempt);
  },
);
