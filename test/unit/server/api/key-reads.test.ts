import { expect, test } from 'vitest';
import { RequestMemory } from '#adapters/http/request-memory.ts';
import { KeyReads } from '#server/api/key-reads.ts';
import { type Caller, SELF } from '#server/callers/caller.ts';
import { MemoryBudget } from '#server/callers/memory-budget.ts';
import { JobRunner } from '#server/job-runner.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

const callerOf = (connection: string): Caller => ({ ...SELF, connection });

function rig() {
  const clock = new ManualClock();
  const budget = new MemoryBudget(clock, 8 * MIB);
  const reads = new KeyReads(new JobRunner(clock), budget, clock);
  const advance = async (ms: number): Promise<void> => {
    clock.advance(ms);
    await new Promise(setImmediate);
  };
  return { budget, reads, advance };
}

test.each([
  [MIB, 9],
  [64 * 1024, 176],
  [4096, 1000],
])('of a batch of 1,000 responses of %d bytes that no transport has seen, %d are admitted', async (bytes, count) => {
  const { reads, advance } = rig();
  const admitted = Array.from({ length: 1000 }, () => reads.admit(callerOf('a'), bytes));
  expect(admitted.filter(Boolean)).toHaveLength(count);
  await advance(1);
  expect(reads.admit(callerOf('a'), bytes)).toBe(true);
});

test('the dropped responses of a batch can be collected before the batch ends', () => {
  const { budget, reads } = rig();
  let checks = 0;
  budget.onTurnover = () => void checks++;
  budget.changed(9 * MIB);
  for (let i = 0; i < 100; i++) reads.admit(callerOf('a'), MIB);
  expect(checks).toBe(100);
});

test('a large read waits until clients have read their responses, and a small one of another client does not', async () => {
  const { budget, reads, advance } = rig();
  budget.changed(9 * MIB);
  expect(reads.admit(callerOf('a'), MIB)).toBe(false);
  let count = 0;
  const response = reads.retry(callerOf('a'), () => new Uint8Array(++count));
  await advance(1000);
  expect([count, reads.admit(callerOf('b'), 10_000)]).toEqual([0, true]);
  budget.changed(-2 * MIB);
  await advance(1000);
  expect(await response).toEqual([new Uint8Array(1)]);
});

test('the unread response of a large range does not hold up reads of single keys', () => {
  const { budget, reads } = rig();
  const response = new RequestMemory(budget, () => {});
  response.isAdmitted = true;
  response.changed(50 * MIB);
  expect(reads.admit(callerOf('a'), MIB)).toBe(true);
});
