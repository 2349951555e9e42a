/** Two lives. With OPERATOR_LIVES, as in the release check, that many on new seeds, and the planted bugs. */
import { availableParallelism } from 'node:os';
import { expect, test, vi } from 'vitest';
import { ETCD, lacks, need, optional } from '../support/needs.ts';
import { NAMESPACES, runCampaign, summaryOf } from './campaign.ts';
import type { HostName } from './hosts.ts';
import { PLANTED_BUGS } from './planted-bugs.ts';
import { editedSources } from './program.ts';
import { campaignSeed } from '../support/test-length.ts';

const LIVES = process.env['OPERATOR_LIVES'];
const FULL = optional(need('OPERATOR_LIVES, for the planted bugs of the operator campaign', () => LIVES !== undefined));
const KUBEADM_LIVES = Number(process.env['KUBEADM_LIVES'] ?? 0);
const STEPS = 12;

// Each life has a timeout of its own.
vi.setConfig({ testTimeout: 0 });

async function expectSurvival(host: HostName, seed: number, lives: number): Promise<void> {
  const jobs = 2 * availableParallelism();
  const results = await runCampaign(
    { host, seed, lives, steps: STEPS, first: [], jobs, keepsGoing: true, keeps: 'failed' },
    console.info,
  );
  console.info(summaryOf(results).join('\n'));
  expect(results.flatMap(({ seed: failed, failure }) => (failure ? { seed: failed, ...failure } : []))).toEqual([]);
  expect(results.flatMap(({ steps }) => steps)).toHaveLength(lives * STEPS);
}

test.skipIf(lacks(NAMESPACES))('clusters survive an ordinary operator', () =>
  LIVES === undefined
    ? expectSurvival('folder', 2, 2)
    : expectSurvival('folder', campaignSeed('operator'), Number(LIVES)),
);

test.skipIf(lacks(optional(need('KUBEADM_LIVES', () => KUBEADM_LIVES > 0)), NAMESPACES, ETCD))(
  'kubeadm clusters survive an ordinary operator',
  () => expectSurvival('kubeadm', campaignSeed('kubeadm operator'), KUBEADM_LIVES),
);

test.for(PLANTED_BUGS)('the planted bug $name fits the sources', (bug) => {
  expect(() => editedSources(bug)).not.toThrow();
});

test.skipIf(lacks(FULL, NAMESPACES)).for(PLANTED_BUGS)('the campaign finds the planted bug $name', async (bug) => {
  const search = { bug, first: bug.first, steps: bug.first.length, seed: 1, lives: 20, jobs: 1 };
  const results = await runCampaign({ ...search, host: 'folder', keepsGoing: false, keeps: 'none' }, console.info);
  expect(results.at(-1)?.failure?.message).toMatch(bug.violation);
});
