import { expect, it } from 'vitest';
import { campaignSeed, IS_FULL_LENGTH } from '../support/test-length.ts';
import { runCampaign } from './campaign.ts';
import { BackupFaults } from './crash/backup-round.ts';

const ROUNDS = Number(process.env['BACKUP_ROUNDS'] ?? 4);
/** With seed 3, the third round also loses the data directory. */
const SEEDS = [...new Set([3, campaignSeed('backups', 3)])];
/** Allows for a busy machine. A full-length run checks the documented limit. */
const MARGIN = IS_FULL_LENGTH ? 1 : 2;

it.each(SEEDS)(
  `after a crash, a restore from the backup lacks at most the writes of the last ${2 * MARGIN} s (seed %i)`,
  { timeout: 60_000 + ROUNDS * 60_000 },
  async (seed) => {
    const faults = new BackupFaults(MARGIN);
    expect(await runCampaign(faults, { seed, rounds: ROUNDS })).toEqual([]);
    expect(faults.reports).toHaveLength(ROUNDS);
    // A crash just after a history's first write may leave only revision 1. Each round checks the age of what is lost.
    expect(Math.max(...faults.reports.map(({ restoredRevision }) => restoredRevision))).toBeGreaterThan(1);
  },
);
