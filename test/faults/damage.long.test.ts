import { beforeEach, expect, test } from 'vitest';
import { faultyDisksUnavailable } from '../support/faulty-disk.ts';
import { runCampaign } from './campaign.ts';
import { DamageFaults } from './damage/round.ts';
import { lacks } from '../support/needs.ts';
import { campaignSeed, IS_FULL_LENGTH } from '../support/test-length.ts';

const FAULTS = IS_FULL_LENGTH ? 20 : 6;

beforeEach(({ skip }) => {
  skip(lacks(faultyDisksUnavailable));
});

test(
  'disk faults cause no wrong response or lost write, and the clusters repair themselves',
  { timeout: 900_000 },
  async () => {
    const faults = new DamageFaults({ kind: 'quorate', faults: FAULTS, scenarios: ['damage'] });
    expect(await runCampaign(faults, { seed: campaignSeed('damage', 2), rounds: FAULTS })).toEqual([]);
    expect(faults.outcomes).toHaveLength(FAULTS);
    // A new seed may draw many faults that no read meets, or that hit a single member.
    expect(faults.outcomes.filter(({ end }) => end === 'repaired').length).toBeGreaterThan(3);
  },
);

test(
  'a cluster serves all its data again after disk reads have temporarily failed on all members',
  { timeout: 200_000 },
  async () => {
    const faults = new DamageFaults({ kind: 'quorate', faults: 1, scenarios: ['unreadable'] });
    expect(await runCampaign(faults, { seed: 97, rounds: 1 })).toEqual([]);
    // Under this fault, no member may discard its intact database.
    expect(faults.outcomes[0]?.description).toMatch(/^EIO on read of database from 8192 for 1\d{4} ms.* on m1\+m2\+m3/);
    expect(faults.outcomes[0]?.isMiss).toBe(false);
  },
);
