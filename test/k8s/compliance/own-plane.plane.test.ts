import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { findBinaries, missingIn } from './control-plane/binaries.ts';
import { lacks } from '../../support/needs.ts';

const MAIN = join(import.meta.dirname, 'main.ts');

function compliance(env: Record<string, string>, ...args: string[]): ReturnType<typeof spawnSync> {
  const { KUBECONFIG: _config, KUBEBUILDER_ASSETS: _assets, ...rest } = process.env;
  const command = [MAIN, ...args];
  return spawnSync(process.execPath, command, { env: { ...rest, ...env }, encoding: 'utf8', timeout: 800_000 });
}

it('without a cluster or control plane binaries, the compliance command explains how to get them', () => {
  const { status, stdout } = compliance({});
  expect(stdout).toMatch(/KUBECONFIG/);
  expect(stdout).toMatch(/KUBEBUILDER_ASSETS/);
  expect(status).toBe(3);
});

const binaries = findBinaries();
const reason =
  binaries === undefined
    ? 'no kube-apiserver in KUBEBUILDER_ASSETS (see docs/internals/compliance.md)'
    : missingIn(binaries);

it.skipIf(lacks(() => reason))(
  'a local Kubernetes control plane on quorate passes all compliance checks',
  { timeout: 900_000 },
  () => {
    const { status, stdout } = compliance(
      { KUBEBUILDER_ASSETS: process.env['KUBEBUILDER_ASSETS'] ?? '' },
      '--target=quorate',
    );
    expect(status, String(stdout)).toBe(0);
  },
);
