import type { ResponseJob } from '#core/apply/range-response-job.ts';
import { describe, expect, it } from 'vitest';
import type { Caller } from '#server/callers/caller.ts';
import { WAITER_BYTES } from '#server/callers/fair-semaphore.ts';
import { MemoryBudget } from '#server/callers/memory-budget.ts';
import { JobRunner } from '#server/job-runner.ts';
import { LargeReads } from '#server/api/large-reads.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** A read that needs the given units of work, and holds one byte per completed unit. */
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
    this.heldBytes += Math.min(units, this.#left);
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

function rig(bytesMax = 1e12, poolBytes = Infinity) {
  const clock = new ManualClock();
  // Every clock read uses up a complete time slice.
  clock.costMs = 1;
  const held = new MemoryBudget(clock, bytesMax, undefined, poolBytes);
  const jobs = new JobRunner(clock);
  const reads = new LargeReads(jobs, held, clock);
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
      await Promise.resolve();
      await Promise.resolve();
    }
  };
  return { clock, held, jobs, reads, done, start, settle };
}

describe('LargeReads', () => {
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
    void reads.run(client, () => Object.assign(new Reading('another long one', 1e9), { heldBytes: 2e6 }));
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
    const { done, start, settle } = rig(256 * 1024 ** 2);
    const client = new Client('a');
    client.heldBytes = 1024 ** 2;
    for (let i = 0; i < RUNNING_MAX + 300; i++) void start(client, `read ${i}`, 1e9);
    await settle();
    await settle();
    expect(done.length).toBeGreaterThan(10);
    expect(new Set(done.map((text) => text.replace(/^read \d+: /, '')))).toEqual(
      new Set(['etcdserver: too many requests']),
    );
  });

  it('refuses reads with "too many requests" before the queued reads alone fill a small memory budget', async () => {
    const { done, start, settle } = rig(100 * WAITER_BYTES);
    const client = new Client('a');
    for (let i = 0; i < RUNNING_MAX + 100; i++) void start(client, 'read', 1e9);
    await settle();
    expect(done.length).toBeGreaterThanOrEqual(50 - RUNNING_MAX);
    expect(new Set(done)).toEqual(new Set(['read: etcdserver: too many requests']));
  });

  it('aborts a cancelled read and releases its memory', async () => {
    const { done, start, settle, held } = rig();
    const client = new Client('a');
    void start(client, 'gone', 1e9);
    await settle();
    expect(held.total).toBeGreaterThan(0);
    client.cancelled = true;
    await settle();
    expect(done).toEqual(['gone: context canceled']);
    expect(held.total).toBe(0);
  });

  it('serves small reads while a slow client fills the budget, and keeps large ones waiting', async () => {
    const { done, start, settle, held, reads, clock } = rig(1000);
    clock.costMs = 0;
    held.changed(2000);
    void start(new Client('a'), 'large', 1e6);
    void reads.runChunk(new Client('b'), false, () => Promise.resolve([done.push('chunk')]));
    void start(new Client('c'), 'small', 100);
    await settle();
    expect(done).toEqual(['small']);
    held.changed(-2000);
    await settle();
    expect(done.toSorted()).toEqual(['chunk', 'large', 'small']);
  });

  it('gives freed memory to a short read before the long reads that were queued earlier', async () => {
    const { done, start, settle, held, reads } = rig(1e6);
    const endless = () => ({ heldBytes: 0, next: () => new Promise<boolean>(() => {}), result() {}, close() {} });
    held.changed(2e6);
    for (let i = 0; i < 2 * RUNNING_MAX; i++) void reads.runInWorker(new Client(`long ${i}`), endless);
    const large = { heldBytes: 16e6, step: () => true, result: () => 'large', close() {} };
    void reads.run(new Client('c'), () => large).then((result) => done.push(result));
    // It needs several slices, as any read may under load.
    let steps = 0;
    const short = { heldBytes: 200_000, step: () => ++steps % 3 === 0, result: () => 'short', close() {} };
    void reads.run(new Client('a'), () => short).then((result) => done.push(result));
    void start(new Client('b'), 'long', 1e9);
    await settle();
    expect(done).toEqual([]);
    held.changed(-2e6);
    await settle();
    expect(done).toEqual(['short']);
  });

  it('lets a modest read finish while the unfinished responses of older reads fill the budget', async () => {
    const { done, start, settle, held } = rig(1e6);
    void start(new Client('a'), 'oldest', 1e9);
    void start(new Client('b'), 'modest', 500);
    held.otherChanged(2e6);
    await settle();
    expect(done).toEqual(['modest']);
  });

  it('lets a modest read finish while other calls keep the memory at the ceiling', async () => {
    const { done, start, settle, held } = rig(1e6);
    void start(new Client('a'), 'modest', 500);
    held.changed(1.5e6);
    await settle();
    expect(done).toEqual(['modest']);
  });

  it('evicts a stalled client for a waiting read, but not for a cancelled one', async () => {
    const { done, start, settle, held } = rig(1000);
    let isEvicted = false;
    const evict = (): void => {
      isEvicted = true;
      held.leave(holder);
      held.changed(-2000);
    };
    const holder = { heldBytes: 2000, admittedBytes: 2000, releasedBytes: 0, evict };
    held.join(holder);
    held.changed(2000);
    const leaving = new Client('a');
    void start(leaving, 'gone', 1e5);
    await Promise.resolve();
    leaving.cancelled = true;
    await settle();
    expect([done, isEvicted]).toEqual([['gone: context canceled'], false]);
    void start(new Client('b'), 'waiting', 1e5);
    for (let i = 0; i < 50 && done.length < 2; i++) await settle();
    expect([done[1], isEvicted]).toEqual(['waiting', true]);
  });

  it('finishes no read while clients hold the memory budget, and then finishes reads that exceed it oldest first', async () => {
    const { done, start, settle, held } = rig(1000);
    const client = new Client('a');
    void start(client, 'oldest', 10_000);
    void start(client, 'younger', 10_000);
    held.changed(2000);
    await settle();
    expect(done).toEqual([]);
    held.changed(-2000);
    for (let i = 0; i < 50 && done.length < 2; i++) await settle();
    expect(done).toEqual(['oldest', 'younger']);
    expect(held.total).toBe(0);
  });
});

it('serves a response above the budget if it fits into the memory for clients, and refuses a larger one', async () => {
  const { held, done, start, settle } = rig(20, 100);
  void start(new Client('a'), 'fitting', 90);
  await settle();
  void start(new Client('a'), 'huge', 200);
  await settle();
  expect(done).toEqual(['fitting', expect.stringMatching(/^huge: .*does not fit into the member's memory/)]);
  expect([held.total, held.refusals.count('response-size')]).toEqual([0, 1]);
});
