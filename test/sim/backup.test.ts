import { expect, test } from 'vitest';
import type { BackupCounts } from './checks/backup-book.ts';
import { generate } from './generator.ts';
import { runPlan } from './run.ts';
import { writesBackup } from './world/sim-backup.ts';

const SEEDS = Array.from({ length: 120 }, (_, at) => at + 1).filter(writesBackup);

test(
  'simulated runs with backups violate no invariant, and cover clock jumps, expiry, and successful and refused restores',
  { timeout: 600_000 },
  async () => {
    let missing: (keyof BackupCounts)[] = [
      'jumpRecords',
      'startRecords',
      'expiries',
      'restores',
      'restoresAcrossJumps',
      'refusals',
    ];
    for (const seed of SEEDS) {
      const { violation, backup } = await runPlan(generate(seed));
      expect(violation?.message, `seed ${seed}`).toBeUndefined();
      missing = missing.filter((name) => (backup?.[name] ?? 0) === 0);
      if (missing.length === 0) break;
    }
    expect(missing).toEqual([]);
  },
);

test('a run with a backup is deterministic', async () => {
  for (const seed of SEEDS.slice(0, 2)) {
    const [first, second] = [await runPlan(generate(seed)), await runPlan(generate(seed))];
    expect(second.traceHash).toBe(first.traceHash);
  }
});
