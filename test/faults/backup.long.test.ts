import { expect, it } from 'vitest';
import { IS_FULL_LENGTH } from '../support/test-length.ts';
import { runCampaign } from './campaign.ts';
import { BackupFaults } from './crash/backup-round.ts';

const ROUNDS = Number(process.env['BACKUP_ROUNDS'] ?? 4);
/** With seed 3, the third round also loses the data directory. */
const SEED = Number(process.env['SEED'] ?? 3);
/** Allows for a busy machine. A full-length run checks the documented limit. */
const MARGIN = IS_FULL_LENGTH ? 1 : 2;

it(
  `after a crash, a restore from the backup lacks at most the writes of the last ${2 * MARGIN} s`,
  { timeout: 60_000 + ROUNDS * 60_000 },
  async () => {
    const faults = new BackupFaults(MARGIN);
    expect(await runCampaign(faults, { seed: SEED, rounds: ROUNDS })).toEqual([]);
    expect(faults.reports).toHaveLength(ROUNDS);
    expect(faults.reports.every(({ restoredRevision }) => restoredRevision > 1)).toBe(true);
  },
);
