import { describe, expect, it } from 'vitest';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { WriteScheduler } from '#adapters/rpc/h2/write-scheduler.ts';
import { WRITE_CHUNK_BYTES, SocketCapacity } from '#adapters/rpc/h2/socket-capacity.ts';
import { TimeBudget } from '#core/ports/time-budget.ts';
import { ManualTimers } from '../../../../support/manual-clock.ts';
import { FakeClock } from '../fake-clock.ts';

/** A chunk takes 1 ms. It is recorded under its sender's name, in capitals if it may be large. */
function setUp() {
  const clock = new ManualTimers();
  const scheduler = new WriteScheduler(clock, new TimeBudget());
  const sent: string[] = [];
  const add = (name: string, chunks: number): void => {
    let left = chunks;
    scheduler.add({
      isFlushDue: false,
      isStreaming: false,
      longResponseBytes: name === 'list' ? 6e6 : name.startsWith('huge') ? 1e8 : 0,
      get hasChunk() {
        return left > 0;
      },
      flush: () => chunks === 0 && sent.push(name) > 0,
      sendChunk(isQuiet) {
        left--;
        sent.push(isQuiet ? name.toUpperCase() : name);
        clock.advance(1);
      },
    });
  };
  const iterate = async (): Promise<string> => {
    await new Promise((resolve) => setImmediate(resolve));
    return sent.splice(0).join(' ');
  };
  return { clock, add, iterate };
}

describe('WriteScheduler', () => {
  it('sends long responses round-robin until all are complete', async () => {
    const { add, iterate } = setUp();
    add('a', 3);
    add('b', 1);
    for (const expected of ['A', 'B', 'A', 'A', '']) expect(await iterate()).toBe(expected);
  });

  it('divides the time equally between a list and a crowd of shorter responses', async () => {
    const { add, iterate } = setUp();
    for (const name of 'abcd') add(name, 1);
    add('list', 3);
    for (const expected of ['LIST', 'A', 'LIST', 'B', 'LIST', 'C', 'D', '']) expect(await iterate()).toBe(expected);
  });

  it('gives half of the turns to a list amid a crowd of longer ones', async () => {
    const { add, iterate } = setUp();
    for (const name of 'abcd') add(`huge-${name}`, 1);
    add('list', 3);
    for (const expected of ['LIST', 'HUGE-A', 'LIST', 'HUGE-B', 'LIST', 'HUGE-C', 'HUGE-D', ''])
      expect(await iterate()).toBe(expected);
  });

  it('sends short responses first, and small chunks for a while after them', async () => {
    const { clock, add, iterate } = setUp();
    add('a', 3);
    add('put', 0);
    add('get', 0);
    expect(await iterate()).toBe('put get a');
    expect(await iterate()).toBe('a');
    clock.advance(100);
    expect(await iterate()).toBe('A');
  });

  it('gives long responses more time beside other work, up to a limit', async () => {
    const { clock, add, iterate } = setUp();
    add('a', 9);
    await iterate();
    clock.advance(8);
    expect(await iterate()).toBe('A A');
    clock.advance(500);
    expect(await iterate()).toBe('A A A');
  });
});

describe('SocketCapacity', () => {
  it('allows large chunks only while the client reads fast', () => {
    const clock = new FakeClock();
    const capacity = new SocketCapacity(clock, false, new MemoryPool(new FakeClock()));
    capacity.grow(WRITE_CHUNK_BYTES);
    const send = (chunks: number, ms: number): number => {
      for (let i = 0; i < chunks; i++) {
        capacity.note(WRITE_CHUNK_BYTES, WRITE_CHUNK_BYTES);
        clock.advance(ms);
        capacity.note(0, 0);
      }
      return capacity.writeChunkBytesMax;
    };
    expect(send(100, 200)).toBe(WRITE_CHUNK_BYTES);
    expect(send(16, 1)).toBe(WRITE_CHUNK_BYTES);
    expect(send(16, 1)).toBe(4 * WRITE_CHUNK_BYTES);
    expect(send(1, 200)).toBe(WRITE_CHUNK_BYTES);
  });

  it.each([false, true])(
    'in a shortage, needs a grant for more than small chunks, and keeps it while idle only over TLS: %s',
    (isTls) => {
      const pool = new MemoryPool(new FakeClock(), 16 * 1024 ** 2);
      pool.noteProcessUse(0.65);
      const crowd = Array.from({ length: 2 }, () => new SocketCapacity(new FakeClock(), isTls, pool));
      expect(crowd.map((each) => each.grow(2e6))).toEqual([true, false]);
      expect(crowd.map((each) => each.writeChunkBytesMax / 1024)).toEqual([256, 16]);
      for (const each of crowd) each.idle();
      expect(pool.usedBytes > 0).toBe(isTls);
      for (const each of crowd) each.close();
      expect(pool.usedBytes).toBe(0);
    },
  );

  it('does not slow a connection, or displace one, for the grants of idle connections', () => {
    const pool = new MemoryPool(new FakeClock(), 80 * 1024 ** 2);
    const { limitBytes } = pool.standing;
    for (let i = 0; i < 70; i++) {
      const capacity = new SocketCapacity(new FakeClock(), true, pool);
      capacity.grow(2e6);
      capacity.idle();
      expect(capacity.writeChunkBytes).toBe(WRITE_CHUNK_BYTES);
    }
    expect(pool.standing.limitBytes - pool.standing.usedBytes).toBe(limitBytes - pool.sizeBytes / 16);
  });

  it('gives the last grants only to a connection with much output', () => {
    const pool = new MemoryPool(new FakeClock(), 8 * 1024 ** 2);
    pool.noteProcessUse(0.65);
    const capacity = new SocketCapacity(new FakeClock(), true, pool);
    expect([2e6, 9e6].map((bytes) => [capacity.grow(bytes), pool.usedBytes / 1024])).toEqual([
      [false, 0],
      [true, 1024],
    ]);
  });

  it('reports changes in the bytes that a socket buffers beyond one chunk', () => {
    const capacity = new SocketCapacity(new FakeClock(), false, new MemoryPool(new FakeClock()));
    const changes = [100, WRITE_CHUNK_BYTES + 70, WRITE_CHUNK_BYTES + 20, 0].map((bytes) => capacity.note(0, bytes));
    expect(changes).toEqual([0, 70, -50, -20]);
  });
});
