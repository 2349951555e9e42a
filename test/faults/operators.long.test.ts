import { expect, test } from 'vitest';
import { runCampaign } from './campaign.ts';
import { OperatorFaults } from './operators/round.ts';
import { campaignSeed } from '../support/test-length.ts';

test(
  'a restored cluster survives replacing one member and wiping another while members are randomly killed',
  { timeout: 240_000 },
  async () => {
    const faults = new OperatorFaults({ megabytes: 4, steps: ['replace', 'empty'] });
    expect(
      await runCampaign(faults, { seed: campaignSeed('restores amid kills', 1), rounds: 1, print: console.info }),
    ).toEqual([]);
    expect(faults.acknowledged).toBeGreaterThan(100);
  },
);
