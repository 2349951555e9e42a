import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { AMPLE_MEMORY, LEASE_BYTES, planMemory, resizePlan } from '#server/memory-plan.ts';

const MIB = 1024 ** 2;

test('the consumers add up to the memory, and each limit fits into its consumer', async () => {
  const facts = fc.record({
    availableBytes: fc.oneof(fc.integer({ min: 1, max: 4096 * MIB }), fc.integer({ min: 1, max: 1024 ** 4 })),
    cpus: fc.integer({ min: 1, max: 256 }),
    readerThreads: fc.option(fc.integer({ min: 0, max: 64 }), { nil: undefined }),
    hasBackup: fc.boolean(),
  });
  await fc.assert(
    fc.property(facts, (given) => {
      const { consumers, totalBytes, ...limits } = planMemory(given);
      const entries = Object.values(consumers);
      expect(entries.reduce((sum, bytes) => sum + bytes)).toBe(totalBytes);
      expect(entries.every((bytes) => Number.isInteger(bytes) && bytes >= 0)).toBe(true);
      expect(totalBytes).toBeGreaterThanOrEqual(given.availableBytes);
      expect(limits.writeBufferBytes).toBeGreaterThan(MIB);
      expect(consumers['raft-log']).toBeGreaterThan(limits.retainedLogBytes + 2 * limits.writeBufferBytes);
      expect(limits.poolBytes).toBe(consumers.clients + consumers['pending-writes']);
      expect(limits.writeBytesMax).toBeLessThanOrEqual(consumers['large-write'] + consumers.garbage / 2);
      expect(limits.writeBytesMax).toBeGreaterThan(totalBytes / 9);
      expect(limits.leasesMax * LEASE_BYTES).toBeLessThanOrEqual(limits.poolBytes / 2);
    }),
  );
});

test.each([192, 256, 512, 2048])('%d MiB are enough for a member with a backup on any machine', (mib) => {
  const availableBytes = mib * MIB;
  for (const cpus of [1, 2, 64]) {
    expect(planMemory({ availableBytes, cpus, hasBackup: true }).totalBytes).toBe(availableBytes);
  }
});

test('a plan says how much memory is needed if there is too little', () => {
  expect(planMemory({ availableBytes: 100 * MIB, cpus: 2 }).totalBytes).toBeGreaterThan(128 * MIB);
  expect(planMemory({ availableBytes: 256 * MIB, cpus: 2, readerThreads: 10 }).totalBytes).toBeGreaterThan(512 * MIB);
});

test.each([
  [256, 64, 0],
  [512, 64, 1],
  [2048, 64, 7],
  [2048, 1, 0],
  [65_536, 64, 8],
])('%d MiB and %d CPUs allow %d reader threads', (mib, cpus, readerThreads) => {
  const hasStorageThread = readerThreads > 0;
  expect(planMemory({ availableBytes: mib * MIB, cpus })).toMatchObject({ readerThreads, hasStorageThread });
});

test('with ample memory, the limits stop growing', () => {
  expect(AMPLE_MEMORY).toMatchObject({
    writeBufferBytes: 96 * MIB,
    retainedLogBytes: 16 * MIB,
    inflightBytes: 32 * MIB,
    pendingWritesBytes: 512 * MIB,
    leasesMax: 1_000_000,
  });
});

test('a member with 256 MiB and a backup holds 100,000 leases', () => {
  expect(planMemory({ availableBytes: 256 * MIB, cpus: 2, hasBackup: true }).leasesMax).toBeGreaterThan(100_000);
});

test('a lowered limit gives the plan of a member that started with it', () => {
  const plan = planMemory({ availableBytes: 4096 * MIB, cpus: 8, hasBackup: true });
  const before = structuredClone(plan);
  resizePlan(plan, 512 * MIB);
  expect(plan.consumers).toEqual(planMemory({ availableBytes: 512 * MIB, cpus: 8, hasBackup: true }).consumers);
  expect(plan.writeBufferBytes).toBeLessThan(before.writeBufferBytes / 8);
  resizePlan(plan, 4096 * MIB);
  expect(plan).toEqual(before);
});

test.each([
  { fromMib: 4096, toMib: 256, flag: undefined, readerThreads: 0, hasStorageThread: true },
  { fromMib: 4096, toMib: 512, flag: 3, readerThreads: 3, hasStorageThread: true },
  { fromMib: 256, toMib: 4096, flag: undefined, readerThreads: 0, hasStorageThread: false },
])('a resize from $fromMib to $toMib MiB leaves $readerThreads readers', ({ fromMib, toMib, flag, ...threads }) => {
  const plan = planMemory({ availableBytes: fromMib * MIB, cpus: 8, readerThreads: flag });
  resizePlan(plan, toMib * MIB);
  expect(plan).toMatchObject(threads);
});
