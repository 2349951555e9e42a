/** Each case breaks one invariant of the memory pool. It throws in tests, and not in production. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import type { Lane } from '#server/callers/lane.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

function wait(lane: Lane, mib: number, heldBytes = 0): void {
  lane.enqueue(mib * MIB, { connection: 'waiter', cancelled: false, heldBytes }, () => {});
}

/** The pool has 80 MiB, so that a floor is 2 MiB. */
const BREAKS: [string, (pool: MemoryPool) => unknown][] = [
  ['invalid permit', (pool) => pool.calls.charge(10).resize(-1)],
  ['invalid permit', (pool) => pool.calls.charge(NaN)],
  ['released but not retained', (pool) => pool.release(new Uint8Array(1))],
  [
    'miscounted its bytes',
    (pool) => {
      pool.changed(100);
      pool.noteBuilt(1);
    },
  ],
  ['miscounted its waiters', (pool) => pool.waitersChanged(1)],
  [
    'refuses spare memory',
    ({ reads }) => {
      reads.admits = () => false;
      reads.tryAcquire(MIB, 'a');
    },
  ],
  [
    'overtakes a waiter',
    ({ standing, reads }) => {
      standing.charge(50 * MIB);
      wait(reads, 1);
      reads.admits = () => true;
      reads.tryAcquire(MIB, 'a');
    },
  ],
  [
    'exceeds its half',
    ({ reads }) => {
      reads.admits = () => true;
      for (let i = 0; i < 2; i++) reads.tryAcquire(30 * MIB, 'a');
    },
  ],
  [
    'waits for spare memory',
    ({ reads }) => {
      reads.serve = () => {};
      wait(reads, 1);
    },
  ],
  [
    'waits for no memory that can return',
    (pool) => {
      pool.solePermitBytesMax = () => 0;
      pool.standing.charge(80 * MIB);
      wait(pool.requests, 3);
    },
  ],
  [
    'waits for no memory that can return',
    (pool) => {
      pool.solePermitBytesMax = () => 0;
      pool.requests.charge(60 * MIB);
      wait(pool.longReads, 50, MIB);
    },
  ],
  [
    'evicted without a shortage',
    ({ reads }) => {
      Object.defineProperty(reads, 'isFull', { value: true });
      reads.charge(3 * MIB);
    },
  ],
];

afterEach(() => {
  vi.unstubAllEnvs();
});

describe.each(BREAKS)('%s', (message, breakInvariant) => {
  function run(): void {
    const clock = new ManualClock();
    breakInvariant(new MemoryPool(clock, 80 * MIB));
    clock.advance(1000);
  }

  test('throws in tests', () => {
    expect(run).toThrow(message);
  });

  test('does not throw in production', () => {
    vi.stubEnv('QUORATE_CHECK_POOL', undefined);
    expect(run).not.toThrow();
  });
});
