import { expect, test } from 'vitest';
import { nodeVersionProblem } from '../../../../src/entry/node-version.ts';

test.each(['20.19.0', '22.17.1', '23.0.0', '23.10.0'])('Node %s is refused', (version) => {
  expect(nodeVersionProblem(version)).toMatch(new RegExp(`^needs Node .*; this is v${version}$`));
});

test.each(['22.18.0', '23.11.0', '24.0.0', '26.1.0'])('Node %s is accepted', (version) => {
  expect(nodeVersionProblem(version)).toBeUndefined();
});
