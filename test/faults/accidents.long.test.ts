import { expect, test } from 'vitest';
import { lacks } from '../support/needs.ts';
import { releaseCommit } from '../support/released-quorate.ts';
import { campaignSeed } from '../support/test-length.ts';
import { STORES } from './accidents/destination.ts';
import { AccidentFaults } from './accidents/round.ts';
import { runCampaign } from './campaign.ts';

const ROUNDS = Number(process.env['ACCIDENT_ROUNDS'] ?? 2);
const SEED = campaignSeed('backup accidents', 1);
const ROUND_MS_MAX = 120_000;

test.each(STORES)(
  'after accidents, whatever succeeds has all the data, and nothing is refused without need (%s)',
  { timeout: ROUNDS * ROUND_MS_MAX },
  async (store) => {
    expect(await runCampaign(new AccidentFaults({ store }), { seed: SEED, rounds: ROUNDS, jobs: 2 })).toEqual([]);
  },
);

test.skipIf(lacks(releaseCommit('0.7.0')))(
  'the campaign finds that 0.7.0 restores an incomplete backup',
  { timeout: 3 * ROUND_MS_MAX },
  async () => {
    const faults = new AccidentFaults({ store: 'folder', release: '0.7.0', only: ['missing-object'], members: 1 });
    expect((await runCampaign(faults, { seed: 1, rounds: 3 })).join()).toContain('a successful restore lacks');
  },
);
