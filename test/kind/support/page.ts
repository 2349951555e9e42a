/** The manual's commands for kubeadm and Kind. */
import { expect } from 'vitest';
import { readSteps } from '../../support/migration-guide.ts';

const STEPS = new Map([
  ...[...readSteps('restore.md')].filter(([name]) => name.startsWith('kubeadm-')),
  ...readSteps('kubernetes.md'),
  ...readSteps('kubeadm-by-hand.md', 'internals/kubeadm-steps.md'),
]);

/** The code block that is marked with this step. */
export function step(name: string): string {
  const code = STEPS.get(name);
  if (code === undefined) throw new Error(`the pages on Kubernetes have no step ${name}`);
  return code;
}

/** A step in which the reader has replaced something. */
export function stepWith(name: string, example: string | RegExp, replacement: string): string {
  expect(step(name)).toMatch(example);
  return step(name).replace(example, replacement);
}
