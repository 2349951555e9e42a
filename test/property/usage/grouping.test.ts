import { expect, test } from 'vitest';
import { keyOfText } from '#core/base/key-text.ts';
import { Grouping, rootOfPrefix } from '#core/usage/grouping.ts';
import * as fc from '../../support/fast-check.ts';

const path = fc
  .array(fc.constantFrom('/', 'a', '/a', '/b', '/x.io', '/services'), { maxLength: 4 })
  .map((parts) => parts.join(''));

test('for any storage roots and scope, all keys that start with the prefix of a usage group are assigned to that group', async () => {
  const property = fc.property(fc.array(path, { maxLength: 4 }), path, path, path, (roots, scope, rest, other) => {
    const grouping = new Grouping(roots.map(rootOfPrefix), keyOfText(scope));
    const key = `${scope}${rest}/c/d/e`;
    const length = grouping.childPrefixLength(keyOfText(key), 0);
    fc.pre(length > 0);
    expect(length).toBeGreaterThanOrEqual(scope.length);
    expect(grouping.childPrefixLength(keyOfText(key.slice(0, length) + other.slice(1)), 0)).toBe(length);
  });
  await fc.assert(property, { numRuns: 3000 });
});
