import type { ResponseJob } from '#core/apply/range-response-job.ts';
import { describe, expect, it } from 'vitest';
import type { Caller } from '#server/callers/caller.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { JobRunner } from '#server/job-runner.ts';
import { ReadAdmission, RESPONSE_TOO_LARGE } from '#server/api/read-admission.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** A read that needs the given units of work, and holds 100 bytes per completed unit. */
class Reading implements ResponseJob<string> {
  heldBytes = 0;
  isClosed = false;
  readonly #name: string;
  #left: number;

  constructor(name: string, units: number) {
    this.#name = name;
    this.#left = units;
  }

  step(units: number): boolean {
    this.heldBytes += 100 * Math.min(units, this.#left);
    this.#left -= units;
    return this.#left <= 0;
  }

  result(): string {
    return this.#name;
  }

  close(): void {
    this.isClosed = true;
  }
}

const RUNNING_MAX = 16;

class Client implements Caller {
  readonly token = undefined;
  readonly commonName = undefined;
  cancelled = false;
  /** As for every client of a Unix socket. */
  readonly peerAddress = '@';
  readonly connection: string;
  heldBytes = 0;

  constructor(connection: string) {
    this.connection = connection;
  }
}

function rig(poolBytes = 1e12) {
  const clock = new ManualClock();
  // Every clock read uses up a complete time slice.
  clock.costMs = 1;
  const pool = new MemoryPool(clock, poolBytes);
  const jobs = new JobRunner(clock);
  const reads = new ReadAdmission(jobs, pool, clock);
  const done: string[] = [];
  const start = (client: Client, name: string, units: number): Promise<void> =>
    reads
      .run(client, () => new Reading(name, units))
      .then(
        (result) => void done.push(result),
        (error: unknown) => void done.push(`${name}: ${error instanceof Error ? error.message : String(error)}`),
      );
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 200; i++) {
      clock.advance(50);
      await new Promise(setImmediate);
    }
  };
  return { clock, pool, jobs, reads, done, start, settle };
}

describe('ReadAdmission', () => {
  it('lets a short read overtake large ones that wait for memory, also without a free slot', async () => {
    const { pool, reads, done, start, settle } = rig(96 * 1024 ** 2);
    const endless = { heldBytes: 0, next: () => new Promise<boolean>(() => {}), result: () => '', close: () => {} };
    while (reads.hasFreeSlot) void reads.runInWorker(new Client('long'), () => endless);
    for (let i = 0; i < 200; i++) void pool.reads.acquire(1e6, new Client(`slow ${i}`));
    void start(new Client('a'), 'list', 3500);
    await settle();
    expect(done).toEqual(['list']);
  });

  it('passes the slot to the next waiter if a worker read fails or declines to start', async () => {
    const { reads, settle } = rig();
    const ends: (() => void)[] = [];
    const isOver = (): Promise<boolean> => new Promise((resolve) => ends.push(() => resolve(true)));
    const workerRead = () => ({ heldBytes: 0, next: isOver, result: () => 'read', close: () => {} });
    const client = new Client('a');
    const running = Array.from({ length: RUNNING_MAX }, () => reads.runInWorker(client, workerRead));
    const outcomes: string[] = [];
    const refuse = (): never => {
      throw new Error('compacted');
    };
    for (let i = 0; i < 3; i++) void reads.runInWorker(client, refuse).catch(() => outcomes.push('refused'));
    void reads.runInWorker(client, () => undefined).then(() => outcomes.push('not begun'));
    await settle();
    expect(outcomes).toEqual([]);
    // One free slot is enough for all waiters.
    ends[0]?.();
    await settle();
    expect(outcomes).toEqual(['refused', 'refused', 'refused', 'not begun']);
    for (const end of ends) end();
    expect(await Promise.all(running)).toEqual(Array(RUNNING_MAX).fill('read'));
  });

  it('serves short reads while all slots are taken by long reads', async () => {
    const { done, start, settle, jobs, reads } = rig();
    const client = new Client('a');
    for (let i = 0; i < RUNNING_MAX; i++) void start(client, `long ${i}`, 1e9);
    expect(jobs.running).toBe(RUNNING_MAX);
    void start(client, 'short', 1);
    void reads.run(client, () => Object.assign(new Reading('another long one', 1e9), { heldBytes: 3e6 }));
    await settle();
    expect(done).toContain('short');
    expect(jobs.running).toBeLessThanOrEqual(RUNNING_MAX);
  });

  it('schedules round-robin by connection, not by request', async () => {
    const { done, start, settle } = rig();
    const [greedy, modest] = [new Client('greedy'), new Client('modest')];
    for (let i = 0; i < RUNNING_MAX + 100; i++) void start(greedy, `greedy ${i}`, 70);
    void start(modest, 'modest', 70);
    for (let i = 0; i < 50 && !done.includes('modest'); i++) await settle();
    expect(done).toContain('modest');
    expect(done.indexOf('modest')).toBeLessThan(80);
  });

  it('serves a burst of 5,000 reads from one connection without refusing any', async () => {
    const { done, start, settle } = rig();
    const client = new Client('a');
    for (let i = 0; i < 5000; i++) void start(client, 'read', 70);
    for (let i = 0; i < 500 && done.length < 5000; i++) await settle();
    expect(done).toEqual(Array(5000).fill('read'));
  });

  it('refuses reads with "too many requests" once the queued reads hold too much memory', async () => {
    const { reads } = rig();
    const client = Object.assign(new Client('a'), { heldBytes: 1024 ** 2 });
    const endless = Array.from({ length: 300 }, () => reads.inSlot(client, () => new Promise(() => {})));
    await expect(Promise.race(endless)).rejects.toThrow('etcdserver: too many requests');
  });

  it('aborts a cancelled read and releases its memory', async () => {
    const { done, start, settle, pool } = rig();
    const client = new Client('a');
    void start(client, 'gone', 1e9);
    for (let i = 0; i < 50 && pool.usedBytes === 0; i++) await settle();
    expect(pool.usedBytes).toBeGreaterThan(0);
    client.cancelled = true;
    await settle();
    expect(done).toEqual(['gone: context canceled']);
    expect(pool.usedBytes).toBe(0);
  });
});

describe('with 80 MB', () => {
  /** A response that grows by up to 1 MB in each step. */
  const growing = (bytes: number) => () => ({
    heldBytes: 0,
    step(): boolean {
      this.heldBytes = Math.min(this.heldBytes + 1e6, bytes);
      return this.heldBytes === bytes;
    },
    result: () => bytes,
    close() {},
  });

  function smallRig() {
    const made = rig(80e6);
    const results: unknown[] = [];
    const note = (result: unknown): void => void results.push(result);
    const read = (bytes: number, mayChunk = false): void =>
      void made.reads.run(new Client(String(bytes)), growing(bytes), mayChunk).then(note, note);
    return { ...made, results, read };
  }

  it('a read that waits for memory holds nothing, and small reads pass it', async () => {
    const { pool, jobs, reads, results, read, settle } = smallRig();
    const unread = pool.reads.charge(pool.spareBytes);
    read(1e6);
    read(50_000);
    await settle();
    expect([results, jobs.running, reads.isIdle, pool.usedBytes]).toEqual([[50_000], 0, true, unread.bytes]);
    unread.release();
    await settle();
    expect([results, pool.usedBytes]).toEqual([[50_000, 1e6], 0]);
  });

  it('responses that fit only one at a time are all served, and a larger one is refused', async () => {
    const { pool, results, read, settle } = smallRig();
    for (const bytes of [60e6, 61e6, 62e6, 90e6]) read(bytes);
    await settle();
    expect(new Set(results)).toEqual(new Set([60e6, 61e6, 62e6, RESPONSE_TOO_LARGE]));
    expect([pool.usedBytes, pool.refusals.count('response-size')]).toEqual([0, 1]);
  });

  it.each([
    [40e6, 0, 40e6],
    [41e6, 0, RESPONSE_TOO_LARGE],
    [7e6, 40e6, 7e6],
    [8e6, 40e6, RESPONSE_TOO_LARGE],
  ])(
    'a range of %d bytes, beside %d, is whole within the spare memory or a quarter of the free',
    async (bytes, usedBytes, result) => {
      const { pool, results, read, settle } = smallRig();
      pool.standing.charge(usedBytes);
      read(bytes, true);
      await settle();
      expect([results, pool.refusals.count('response-size')]).toEqual([[result], 0]);
    },
  );

  it.each([
    { bytes: 6e6, lane: 'standing', builds: 1, result: 'whole' },
    { bytes: 9e6, lane: 'standing', builds: 0, result: RESPONSE_TOO_LARGE },
    { bytes: 6e6, lane: 'longReads', builds: 0, result: RESPONSE_TOO_LARGE },
    { bytes: 1e6, lane: 'longReads', builds: 1, result: 'whole' },
  ] as const)('while $lane fills half the pool, a range of $bytes bytes is built $builds times', async (row) => {
    const { pool, reads, settle } = rig(80e6);
    pool[row.lane].charge(40e6);
    let builds = 0;
    const make = () => {
      builds++;
      return { heldBytes: row.bytes, step: () => true, result: () => 'whole', close: () => {} };
    };
    const estimate = () => ({ step: () => true, result: () => row.bytes, close: () => {} });
    const result = reads.run(new Client('a'), make, true, estimate).catch((error: unknown) => error);
    await settle();
    expect([await result, builds]).toEqual([row.result, row.builds]);
  });

  it.each([
    [false, [15e6, 60e6]],
    [true, [15e6, RESPONSE_TOO_LARGE]],
  ])('if the process is full (%s), a huge response is refused although the pool has room', async (isFull, expected) => {
    const { pool, results, read, settle } = smallRig();
    pool.isProcessFull = () => isFull;
    for (const bytes of [15e6, 60e6]) {
      read(bytes);
      await settle();
    }
    expect([results, pool.usedBytes]).toEqual([expected, 0]);
  });

  it('a batch of key reads counts its responses before a transport has them', () => {
    const { reads } = smallRig();
    const admitted = Array.from({ length: 100 }, () => reads.admit(new Client('a'), 1e6));
    expect(admitted.indexOf(false)).toBe(40);
  });
});
