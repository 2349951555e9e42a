import { expect, it } from 'vitest';
import { runCampaign } from './campaign.ts';
import { CrashFaults } from './crash/round.ts';
import { campaignSeed, IS_FULL_LENGTH } from '../support/test-length.ts';

const ROUNDS = Number(process.env['ROUNDS'] ?? (IS_FULL_LENGTH ? 200 : 10));
const SEED = campaignSeed('crashes', 1);

it('kill -9 under load loses no acknowledged write', { timeout: 30_000 + ROUNDS * 8_000 }, async () => {
  const faults = new CrashFaults('quorate');
  expect(await runCampaign(faults, { seed: SEED, rounds: ROUNDS })).toEqual([]);
  console.info(faults.summary());
  expect(faults.crashes).toBe(ROUNDS);
  if (ROUNDS >= 200) expect(faults.withinCheckpoint).toBeGreaterThan(0);
  expect(faults.acknowledged).toBeGreaterThan(ROUNDS);
});
