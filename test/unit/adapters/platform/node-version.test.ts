import { expect, test } from 'vitest';
import manifest from '../../../../package.json' with { type: 'json' };
import { nodeVersionProblem } from '../../../../src/entry/node-version.ts';

test.each(['20.19.0', '22.18.0', '24.23.0', '25.19.0', '26.2.0', '26.14.0'])('Node %s is refused', (version) => {
  const oldest = manifest.engines.node.replace('>=', '');
  expect(nodeVersionProblem(version)).toBe(`needs Node ${oldest} or newer; this is v${version}`);
});

test.each(['26.15.0', '26.100.1', '27.0.0'])('Node %s is accepted', (version) => {
  expect(nodeVersionProblem(version)).toBeUndefined();
});
