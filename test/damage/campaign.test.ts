import { expect, test } from 'vitest';
import { withBundleForFile } from '../support/bundle-for-file.ts';
import { faultyDisksUnavailable } from '../support/faulty-disk.ts';
import { isFailure, runCampaign } from './campaign.ts';

withBundleForFile();

test(
  '20 faults yield no wrong response and lose no write, and clusters repair themselves',
  { timeout: 400_000 },
  async ({ skip }) => {
    const unavailable = faultyDisksUnavailable();
    if (unavailable !== undefined) skip(unavailable);
    const outcomes = await runCampaign({ server: 'quorate', faults: 20, seed: 2, jobs: 1 });
    expect(outcomes).toHaveLength(20);
    expect(outcomes.filter(isFailure)).toEqual([]);
    expect(outcomes.filter(({ members, end }) => members === 3 && end === 'stopped')).toEqual([]);
    expect(outcomes.filter(({ end }) => end === 'repaired').length).toBeGreaterThan(10);
  },
);
