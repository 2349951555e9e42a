import { describe, expect, it } from 'vitest';
import { FairSemaphore, WAITER_BYTES, type Requester } from '#server/callers/fair-semaphore.ts';

/** A semaphore whose only slot is taken until release() is called. */
function rig(waitersMax: number) {
  const time = { nowMs: 0 };
  const slots = new FairSemaphore({ slots: 1, waitingBytesMax: waitersMax * WAITER_BYTES, nowMs: () => time.nowMs });
  const held = Promise.withResolvers<void>();
  void slots.run({ cancelled: false }, () => held.promise);
  const outcomes: string[] = [];
  const acquire = (caller: Requester): void => {
    const name = String(caller.connection);
    const body = (): Promise<number> => Promise.resolve(outcomes.push(name));
    slots.run(caller, body).catch((error: Error) => outcomes.push(`${name}: ${error.message}`));
  };
  const release = async (): Promise<void> => {
    held.resolve();
    await new Promise(setImmediate);
  };
  return { slots, time, outcomes, acquire, release };
}

describe('FairSemaphore', () => {
  it('serves connections round-robin, and frees the slot afterwards', async () => {
    const { slots, outcomes, acquire, release } = rig(100);
    for (const connection of 'aaabbc') acquire({ cancelled: false, connection });
    await release();
    expect([outcomes.join(''), slots.hasFreeSlot]).toEqual(['abcaba', true]);
  });

  it('refuses a request from the connection that has filled the queue, but still admits another connection', async () => {
    const { outcomes, acquire, release } = rig(4);
    for (const connection of 'aaaaab') acquire({ cancelled: false, connection });
    await release();
    expect(outcomes.toSorted()).toEqual(['a', 'a', 'a', 'a', 'a: etcdserver: too many requests', 'b']);
  });

  it('gives the memory of cancelled requests to new ones', async () => {
    const { slots, time, outcomes, acquire, release } = rig(4);
    const leaving = { cancelled: false, connection: 'a', heldBytes: 3 * WAITER_BYTES };
    acquire(leaving);
    leaving.cancelled = true;
    expect(slots.waitingConnections()).toEqual([]);
    time.nowMs = 1000;
    acquire({ cancelled: false, connection: 'a' });
    await release();
    expect(outcomes.toSorted()).toEqual(['a', 'a: context canceled']);
  });
});
