/** The table of capacities in docs/limits.md follows from the memory plan. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { planMemory } from '#server/memory-plan.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const MIB = 1024 ** 2;
/** As docs/internals/protocol-limits.md states. */
const TLS_CONNECTION_BYTES = 60 * 1024;
const PAGE = readFileSync(new URL('../../../docs/limits.md', import.meta.url), 'utf8');

function figuresOf(label: string): number[] {
  const row = PAGE.split('\n').find((line) => line.startsWith(`| ${label}`)) ?? expect.fail(`no row ${label}`);
  return row
    .split('|')
    .slice(2, -1)
    .map((cell) => Number(cell.replaceAll(',', '')));
}

test.each([256, 512, 2048, 8192].map((mib, column) => ({ mib, column })))(
  'the manual states the capacities of $mib MiB within 2%',
  ({ mib, column }) => {
    const { poolBytes, leasesMax } = planMemory({ availableBytes: mib * MIB, cpus: 2 });
    const pool = new MemoryPool(new ManualClock(), poolBytes);
    const capacities = {
      'The **pool**': poolBytes / MIB,
      'The largest response': pool.responseBytesMax / MIB,
      Leases: leasesMax,
      'Idle TLS connections': pool.standing.limitBytes / TLS_CONNECTION_BYTES,
    };
    for (const [label, value] of Object.entries(capacities)) {
      const stated = figuresOf(label)[column] ?? 0;
      expect.soft(Math.abs(stated / value - 1), `${label}: ${value}`).toBeLessThan(0.02);
    }
  },
);
