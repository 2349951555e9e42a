import { expect, test } from 'vitest';
import { nodeVersionProblem } from '../../../../src/entry/node-version.ts';

test.each(['20.19.0', '22.18.0', '24.23.0', '25.9.0'])('Node %s is refused', (version) => {
  expect(nodeVersionProblem(version)).toMatch(new RegExp(`^needs Node .*; this is v${version}$`));
});

test.each(['26.0.0', '26.15.1', '27.0.0'])('Node %s is accepted', (version) => {
  expect(nodeVersionProblem(version)).toBeUndefined();
});
