import { beforeEach, expect, test } from 'vitest';
import { lacks, optional } from '../support/needs.ts';
import { quorateCommand } from '../support/quorate-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { campaignSeed, IS_FULL_LENGTH } from '../support/test-length.ts';
import { runCampaign } from './campaign.ts';
import { memoryLimitsUnavailable, MIB } from './memory/cluster.ts';
import { HUGE_WRITES } from './memory/huge-writes.ts';
import type { Plan } from './memory/plan.ts';
import { MemoryFaults } from './memory/round.ts';
import { withStage } from './memory/stage.ts';

/** Set by the release check. */
const ROUNDS = Number(process.env['MEMORY_ROUNDS'] ?? 0);

/** Every third of the fixed rounds, or all at full length. */
function fixed<T>(rounds: readonly T[]): T[] {
  return ROUNDS > 0 ? [] : rounds.filter((_, at) => IS_FULL_LENGTH || at % 3 === 0);
}

beforeEach(({ skip }) => {
  skip(lacks(optional(memoryLimitsUnavailable)));
});

test.for(fixed(['large-writes,bulk-load', 'large-gets,gateway', 'batched-gets', 'cleanup']))(
  'a member with 256 MiB survives the loads %s',
  { timeout: 300_000 },
  async (loads) => {
    const faults = new MemoryFaults({
      memoryMib: 256,
      members: 1,
      only: loads.split(','),
      loadMs: 6000,
      expected: 'survival',
    });
    expect(await runCampaign(faults, { seed: 1, rounds: 1, print: console.info })).toEqual([]);
  },
);

test.for(fixed(Object.keys(HUGE_WRITES)))(
  'three members with 256 MiB survive %s and a restart, and refuse only what cannot fit',
  { timeout: 600_000 },
  async (load) => {
    const faults = new MemoryFaults({ memoryMib: 256, members: 3, only: [load], loadMs: 6000, expected: 'survival' });
    expect(await runCampaign(faults, { seed: 1, rounds: 1, print: console.info })).toEqual([]);
  },
);

test('members with 256 MiB read a WAL of 300 MB at their start', { timeout: 300_000 }, async () => {
  const logDir = tempDir('quorate-memory-start-');
  const plan: Plan = { seed: 1, members: 3, memoryMib: 256, initialMib: 256, loads: ['resumed-watch'], conditions: [] };
  await withStage(plan, quorateCommand(), logDir, async ({ cluster }) => {
    let peakBytes = 0;
    cluster.watchPeak(({ anonymousBytes }) => (peakBytes = anonymousBytes));
    for (let start = 0; start < 3; start++) await cluster.restart(256 * MIB);
    expect(peakBytes / MIB).toBeGreaterThan(32);
    // Uncollected garbage adds about 70 MiB on an idle machine. On a busy one, it can exceed the limit.
    expect(peakBytes / MIB).toBeLessThan(160);
  });
});

const FITTING: readonly (readonly [number, string])[] = [
  [512, 'huge-list'],
  [512, 'gateway-list'],
  [512, 'distant-reader'],
  [512, 'many-connections,tls'],
  [1024, 'write-burst'],
  [256, 'warm-writers'],
  [512, 'many-connections,tls,raised-limit'],
  [320, 'warm-writers,lowered-limit'],
  [640, 'many-connections,raised-limit'],
  [512, 'many-connections,tls,lowered-limit'],
  [320, 'many-connections,tls,lowered-limit'],
  [256, 'many-connections,tls'],
];

test.for(fixed(FITTING))(
  'a member with %d MiB serves every call of %s',
  { timeout: 300_000 },
  async ([memoryMib, loads]) => {
    const faults = new MemoryFaults({
      memoryMib,
      members: 1,
      only: loads.split(','),
      loadMs: 8000,
      expected: 'service',
    });
    expect(await runCampaign(faults, { seed: 1, rounds: 1, print: console.info })).toEqual([]);
  },
);

test.for(ROUNDS > 0 ? [ROUNDS] : [])(
  'members survive %d rounds of random loads, and serve what a control serves',
  { timeout: (ROUNDS + 1) * 300_000 },
  async (rounds) => {
    const options = { seed: campaignSeed('memory'), rounds, keepGoing: true, print: console.info };
    console.info(`memory faults, seed ${options.seed}`);
    expect(await runCampaign(new MemoryFaults({ loadMs: 20_000, expected: 'parity' }), options)).toEqual([]);
  },
);
