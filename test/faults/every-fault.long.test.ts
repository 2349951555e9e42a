/** Runs only with CLUSTER_FAULTS=all, as in the release check. */
import { expect, test } from 'vitest';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import { lacks, need, optional } from '../support/needs.ts';
import { campaignSeed } from '../support/test-length.ts';
import { runCampaign } from './campaign.ts';
import { FAULTS, possibleFaults } from './faults/all.ts';
import { PROXY_CONDITIONS } from './network/proxy-network.ts';
import { ClusterFaults } from './round.ts';

const WANTED = optional(
  need('CLUSTER_FAULTS=all, for every cluster fault', () => process.env['CLUSTER_FAULTS'] === 'all'),
);
const OPTIONS = {
  kind: 'quorate',
  members: 3,
  network: 'proxy',
  heartbeatMs: 100,
  electionMs: 1000,
  steps: 3,
} as const;
/** Each fault occurs before any repeats, so these rounds inject each twice. */
const ROUNDS = Math.ceil((2 * FAULTS.length) / OPTIONS.steps);

withBundleForFile();

test.skipIf(lacks(WANTED))(
  'a cluster stays linearizable and recovers from every fault',
  { timeout: ROUNDS * 240_000 },
  async () => {
    const options = { seed: campaignSeed('cluster faults'), rounds: ROUNDS, keepGoing: true, print: console.info };
    expect(await runCampaign(new ClusterFaults(OPTIONS), options)).toEqual([]);
    const { missing } = possibleFaults({ kind: 'quorate', network: { kind: 'proxy', conditions: PROXY_CONDITIONS } });
    expect(Object.fromEntries(missing), 'faults that this machine could not inject').toEqual({});
  },
);
