import { expect, test } from 'vitest';
import { LeaseExpirer, type LeaseExpirerDeps } from '#server/background/lease-expirer.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('no lease expires while a WAL write hangs, and leases are extended by the election timeout only if it became a disk stall', () => {
  const clock = new ManualClock();
  const disk = { isWalWaiting: false, isStalled: false };
  const calls: string[] = [];
  const lessor = {
    primary: true,
    expired: () => (calls.push('expired'), []),
    extend: (extendMs: number) => void calls.push(`extend ${extendMs}`),
    checkpointsDue: () => [],
  };
  const deps = { clock, disk, lessor, limits: { electionMs: 1000 }, node: { isLeader: true } };
  new LeaseExpirer(deps as unknown as LeaseExpirerDeps).start();
  const roundWith = (state: typeof disk): string[] => {
    Object.assign(disk, state);
    clock.advance(500);
    return calls.splice(0);
  };
  expect(roundWith({ isWalWaiting: true, isStalled: false })).toEqual([]);
  expect(roundWith({ isWalWaiting: false, isStalled: false })).toEqual(['expired']);
  expect(roundWith({ isWalWaiting: true, isStalled: true })).toEqual([]);
  expect(roundWith({ isWalWaiting: false, isStalled: false })).toEqual(['extend 1000', 'expired']);
  expect(roundWith({ isWalWaiting: false, isStalled: false })).toEqual(['expired']);
});
