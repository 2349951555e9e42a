import { describe, expect, it } from 'vitest';
import { MemoryBudget, type Holder } from '#server/callers/memory-budget.ts';
import { Refusals } from '#server/callers/refusals.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

class Connection implements Holder {
  heldBytes = 0;
  releasedBytes = 0;
  admittedBytes = 0;
  pendingBytes = 0;
  isEvicted = false;
  readonly connection = Symbol();
  readonly #all: MemoryBudget;

  constructor(all: MemoryBudget) {
    this.#all = all;
    all.join(this);
  }

  take(bytes: number): void {
    this.heldBytes += bytes;
    this.#all.changed(bytes);
  }

  release(bytes: number): void {
    this.heldBytes -= bytes;
    this.releasedBytes += bytes;
    this.#all.changed(-bytes);
  }

  evict(): void {
    this.isEvicted = true;
    this.#all.pendingChanged(-this.pendingBytes);
    this.release(this.heldBytes);
    this.#all.leave(this);
  }
}

function rig(max: number) {
  const clock = new ManualClock();
  const refusals = new Refusals();
  const held = new MemoryBudget(clock, max, refusals);
  const waiting: unknown[] = [];
  held.addWaiters(() => waiting);
  const open = (bytes: number): Connection => {
    const connection = new Connection(held);
    connection.take(bytes);
    return connection;
  };
  return { held, clock, open, waiting, refusals };
}

describe('MemoryBudget', () => {
  it('evicts no connection while usage is below the limit', () => {
    const { clock, open } = rig(1_000_000);
    const all = [open(400_000), open(500_000)];
    clock.advance(10_000);
    expect(all.map(({ isEvicted }) => isEvicted)).toEqual([false, false]);
  });

  it('keeps a stalled reader of a large response while no other client waits', () => {
    const { clock, open, waiting } = rig(1_000_000);
    const reader = open(5_000_000);
    reader.admittedBytes = 5_000_000;
    clock.advance(60_000);
    waiting.push(reader.connection);
    clock.advance(60_000);
    expect(reader.isEvicted).toBe(false);
  });

  it('keeps a reader that pauses for a second at a time, however long another client waits', () => {
    const { clock, open, waiting } = rig(1_000_000);
    const reader = open(1_400_000);
    waiting.push('another');
    for (let i = 0; i < 10; i++) {
      clock.advance(1500);
      reader.release(20_000);
    }
    expect(reader.isEvicted).toBe(false);
  });

  it('at the ceiling, refuses the calls of connections above an equal share, which then count as waiting', () => {
    const { held, clock, open } = rig(1_000_000);
    const [stalled, busy] = [open(1_200_000), open(300_000)];
    expect(held.admitsCall(busy.connection, busy.heldBytes)).toBe(true);
    const small = open(1000);
    clock.advance(10_000);
    expect(stalled.isEvicted).toBe(false);
    expect([small, busy].map(({ connection, heldBytes }) => held.admitsCall(connection, heldBytes))).toEqual([
      true,
      false,
    ]);
    clock.advance(2000);
    expect([stalled.isEvicted, busy.isEvicted]).toEqual([true, false]);
  });

  it('keeps connections whose requests wait for the server, up to twice the limit', () => {
    const { held, clock, open, waiting } = rig(1_000_000);
    const writer = (): Connection => {
      const connection = open(10_000);
      connection.pendingBytes = 10_000;
      held.pendingChanged(10_000);
      return connection;
    };
    const writers = Array.from({ length: 200 }, writer);
    waiting.push('another');
    clock.advance(10_000);
    expect([writers.some(({ isEvicted }) => isEvicted), held.clientBytes]).toEqual([false, 0]);
    writer();
    clock.advance(250);
    expect(held.isFull).toBe(false);
  });

  it('gives a client its full time for a response, however long it has waited for it', () => {
    const { held, clock, open, waiting } = rig(1_000_000);
    const reader = open(2000);
    held.otherChanged(1_400_000);
    waiting.push('another');
    clock.advance(10_000);
    reader.take(1_400_000);
    clock.advance(1750);
    expect(reader.isEvicted).toBe(false);
    clock.advance(250);
    expect(reader.isEvicted).toBe(true);
  });

  it('shrinks while the process nears its memory limit, and closes no connection for that', () => {
    const { held, clock, open } = rig(1_000_000);
    const paused = open(900_000);
    held.noteProcessUse(0.95);
    clock.advance(10_000);
    expect([held.max, held.isFull, paused.isEvicted]).toEqual([250_000, true, false]);
    held.noteProcessUse(0.6);
    expect(held.max).toBe(1_000_000);
  });

  it('keeps idle connections while a client waits for an active reader', () => {
    const { clock, open, waiting } = rig(1_000_000);
    const reader = open(1_200_000);
    const idle = Array.from({ length: 100 }, (_, i) => open(i < 10 ? 10_000 : 100));
    waiting.push('another');
    for (let i = 0; i < 50; i++) {
      reader.release(50_000);
      reader.take(50_000);
      clock.advance(100);
    }
    expect(idle.some(({ isEvicted }) => isEvicted)).toBe(false);
  });

  it('keeps idle connections while a client waits for a reader that pauses briefly', () => {
    const { clock, open, waiting } = rig(1_000_000);
    const reader = open(1_200_000);
    const idle = Array.from({ length: 100 }, (_, i) => open(i < 10 ? 10_000 : 100));
    waiting.push('another');
    for (let i = 0; i < 10; i++) {
      reader.release(50_000);
      reader.take(50_000);
      clock.advance(1000);
    }
    expect([reader, ...idle].some(({ isEvicted }) => isEvicted)).toBe(false);
  });

  it('does not evict a stalled connection after the client that waited behind an active reader has stopped waiting', () => {
    const { clock, open, waiting } = rig(1_000_000);
    const [paused, reader] = [open(400_000), open(900_000)];
    waiting.push('another');
    for (let i = 0; i < 30; i++) {
      reader.release(50_000);
      reader.take(50_000);
      clock.advance(100);
    }
    waiting.pop();
    clock.advance(10_000);
    expect([paused.isEvicted, reader.isEvicted]).toEqual([false, false]);
  });

  it('evicts the largest stalled holder once another client has waited 2 s', () => {
    const { held, clock, open, waiting, refusals } = rig(1_000_000);
    const [largest, second, smallest] = [open(800_000), open(400_000), open(1000)];
    clock.advance(10_000);
    waiting.push('another');
    clock.advance(1999);
    expect(largest.isEvicted).toBe(false);
    clock.advance(1);
    expect(refusals.count('memory')).toBe(1);
    expect([largest, second, smallest].map((connection) => connection.isEvicted)).toEqual([true, false, false]);
    expect(held.total).toBe(401_000);
  });

  it('evicts a small stalled connection instead of a much larger one that keeps releasing memory', () => {
    const { held, clock, open } = rig(1_000_000);
    const [reader, stalled] = [open(5_000_000), open(600_000)];
    for (let i = 0; i < 8; i++) {
      reader.release(100_000);
      clock.advance(200);
    }
    expect([reader.isEvicted, stalled.isEvicted]).toEqual([false, true]);
    expect(held.isFull).toBe(true);
  });

  it('does not evict connections that hold little memory, even if no other can be evicted', () => {
    const { clock, open } = rig(1_000_000);
    const reader = open(3_000_000);
    const idle = Array.from({ length: 10 }, () => open(2000));
    for (let i = 0; i < 20; i++) {
      reader.release(50_000);
      reader.take(50_000);
      clock.advance(100);
    }
    expect(idle.some(({ isEvicted }) => isEvicted)).toBe(false);
  });

  it('does not evict connections for memory that is held outside connections', () => {
    const { held, clock, open } = rig(1_000_000);
    const stalled = open(100_000);
    held.otherChanged(5_000_000);
    clock.advance(5000);
    expect([stalled.isEvicted, held.isFull]).toEqual([false, true]);
  });

  it('spares a connection that drops back below the limit, and evicts it when it later stalls far above the limit', () => {
    const { clock, open } = rig(1_000_000);
    const first = open(1_500_000);
    first.release(1_000_000);
    clock.advance(5000);
    expect(first.isEvicted).toBe(false);
    first.take(2_000_000);
    clock.advance(1000);
    expect(first.isEvicted).toBe(true);
  });
});
