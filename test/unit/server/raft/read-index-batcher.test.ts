import { describe, expect, test } from 'vitest';
import { ReadIndexBatcher } from '#server/raft/read-index-batcher.ts';
import { RequestIds } from '#server/raft/request-ids.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const TIMEOUT_MS = 7000;

class Rig {
  readonly clock = new ManualClock();
  /** The contexts of the ReadIndex requests sent, oldest first. */
  readonly requests: Uint8Array[] = [];
  applied = 0;
  readonly waiters = new Set<{ index: number; done: () => void }>();
  readonly batcher = new ReadIndexBatcher({
    clock: this.clock,
    requestIds: new RequestIds(1n, 1_700_000_000_000),
    ask: (context) => this.requests.push(context),
    whenApplied: (index, done) => {
      const waiter = { index, done };
      if (index <= this.applied) done();
      else this.waiters.add(waiter);
      return () => this.waiters.delete(waiter);
    },
    timeoutMs: TIMEOUT_MS,
  });

  /** Starts a read. The returned outcome is updated when the read settles. */
  read(): { text: string } {
    const outcome = { text: 'waiting' };
    this.batcher.add().then(
      () => (outcome.text = 'ok'),
      (error: unknown) => (outcome.text = String(error).replace('EtcdError: etcdserver: ', '')),
    );
    return outcome;
  }

  async tick(ms: number): Promise<void> {
    this.clock.advance(ms);
    this.batcher.tick(this.clock.nowMs);
    await this.settle();
  }

  respond(at: number, index: number): void {
    const context = this.requests[at];
    if (context !== undefined) this.batcher.answered(index, context);
  }

  apply(index: number): void {
    this.applied = index;
    for (const waiter of this.waiters) {
      if (waiter.index > index) continue;
      this.waiters.delete(waiter);
      waiter.done();
    }
  }

  settle(): Promise<void> {
    return new Promise((resolve) => setImmediate(resolve));
  }
}

describe('batched linearizable reads', () => {
  test('a leadership probe does not wait for the read index to be applied', async () => {
    const rig = new Rig();
    const read = rig.read();
    const probe = rig.batcher.addProbe();
    rig.batcher.begin();
    rig.respond(0, 5);
    await probe;
    expect(read.text).toBe('waiting');
    rig.apply(5);
    await rig.settle();
    expect(read.text).toBe('ok');
  });

  test('a leadership probe waits for the response, and then frees its capacity once', async () => {
    const rig = new Rig();
    let isConfirmed = false;
    void rig.batcher.addProbe().then(() => (isConfirmed = true));
    rig.batcher.begin();
    await rig.settle();
    expect([isConfirmed, rig.batcher.size]).toEqual([false, 1]);
    rig.respond(0, 0);
    await rig.settle();
    expect([isConfirmed, rig.batcher.size]).toEqual([true, 0]);
  });

  test('share one ReadIndex request, but a read that arrives after it was sent needs a new one', async () => {
    const rig = new Rig();
    const early = [rig.read(), rig.read()];
    rig.batcher.begin();
    const late = rig.read();
    rig.respond(0, 0);
    await rig.settle();
    expect([...early, late].map(({ text }) => text)).toEqual(['ok', 'ok', 'waiting']);
    rig.batcher.begin();
    expect(rig.requests.length).toBe(2);
    rig.respond(1, 0);
    await rig.settle();
    expect(late.text).toBe('ok');
  });

  test('wait until the index in the ReadIndex response is applied', async () => {
    const rig = new Rig();
    const read = rig.read();
    rig.batcher.begin();
    rig.respond(0, 5);
    rig.apply(4);
    await rig.settle();
    expect(read.text).toBe('waiting');
    rig.apply(5);
    await rig.settle();
    expect(read.text).toBe('ok');
  });

  test('retry every 500 ms with a new context, and complete on the first response to any attempt', async () => {
    const rig = new Rig();
    const read = rig.read();
    rig.batcher.begin();
    await rig.tick(499);
    expect(rig.requests.length).toBe(1);
    await rig.tick(1);
    await rig.tick(500);
    expect(new Set(rig.requests.map((context) => context.join())).size).toBe(3);
    rig.respond(1, 0);
    rig.respond(0, 9);
    rig.respond(2, 9);
    await rig.settle();
    expect(read.text).toBe('ok');
    await rig.tick(1000);
    expect(rig.requests.length).toBe(3);
  });

  test('are not completed by a delayed response to a request that was sent before they arrived', async () => {
    const rig = new Rig();
    const early = rig.read();
    rig.batcher.begin();
    await rig.tick(500);
    const late = rig.read();
    rig.batcher.begin();
    rig.respond(0, 0);
    await rig.settle();
    expect([early.text, late.text, rig.batcher.size]).toEqual(['ok', 'waiting', 1]);
  });

  test('free their capacity once if a response is repeated', () => {
    const rig = new Rig();
    rig.read();
    rig.batcher.begin();
    rig.respond(0, 0);
    rig.respond(0, 0);
    expect(rig.batcher.size).toBe(0);
  });

  test('time out while they wait for a request', async () => {
    const rig = new Rig();
    const read = rig.read();
    await rig.tick(TIMEOUT_MS);
    expect(read.text).toBe('request timed out');
  });

  test('keep their own deadlines when they share a request', async () => {
    const rig = new Rig();
    const early = rig.read();
    await rig.tick(1);
    const late = rig.read();
    rig.batcher.begin();
    await rig.tick(TIMEOUT_MS - 1);
    rig.respond(0, 0);
    await rig.settle();
    expect([early.text, late.text, rig.batcher.size]).toEqual(['request timed out', 'ok', 0]);
  });

  test('time out if no response arrives, or if the read index is not applied', async () => {
    const rig = new Rig();
    const unconfirmed = rig.read();
    rig.batcher.begin();
    const confirmed = rig.read();
    rig.batcher.begin();
    rig.respond(1, 100);
    await rig.tick(TIMEOUT_MS - 1);
    expect([unconfirmed.text, confirmed.text]).toEqual(['waiting', 'waiting']);
    await rig.tick(1);
    expect([unconfirmed.text, confirmed.text]).toEqual(['request timed out', 'request timed out']);
    // Neither read is retried or settled twice.
    rig.apply(100);
    const requests = rig.requests.length;
    await rig.tick(1000);
    expect(rig.requests.length).toBe(requests);
  });

  test('keep no round whose reads have all ended, while the read index is not applied', async () => {
    const rig = new Rig();
    const reads = [];
    for (let second = 0; second < 100; second++) {
      reads.push(rig.read());
      rig.batcher.begin();
      rig.respond(rig.requests.length - 1, 5);
      void rig.batcher.addProbe();
      rig.batcher.begin();
      rig.respond(rig.requests.length - 1, 5);
      await rig.tick(1000);
    }
    expect([rig.batcher.size, rig.waiters.size]).toEqual([6, 6]);
    rig.apply(5);
    await rig.settle();
    expect([reads.filter(({ text }) => text === 'ok').length, rig.batcher.size]).toEqual([6, 0]);
  });

  test('retry immediately with a new leader, unless they already have a read index', async () => {
    const rig = new Rig();
    const confirmed = rig.read();
    rig.batcher.begin();
    rig.respond(0, 3);
    const unconfirmed = rig.read();
    rig.batcher.begin();
    const waiting = rig.read();
    rig.batcher.leaderChanged();
    rig.apply(3);
    rig.respond(2, 3);
    await rig.settle();
    expect([confirmed.text, unconfirmed.text, waiting.text]).toEqual(['ok', 'ok', 'waiting']);
    rig.batcher.begin();
    rig.respond(3, 3);
    await rig.settle();
    expect(waiting.text).toBe('ok');
  });

  test('use at most eight concurrent ReadIndex requests, and further reads share the next one', async () => {
    const rig = new Rig();
    const reads = Array.from({ length: 20 }, () => {
      const read = rig.read();
      rig.batcher.begin();
      return read;
    });
    expect(rig.requests.length).toBe(8);
    rig.respond(0, 0);
    rig.batcher.begin();
    expect(rig.requests.length).toBe(9);
    for (let at = 1; at < 9; at++) rig.respond(at, 0);
    await rig.settle();
    expect(reads.every(({ text }) => text === 'ok')).toBe(true);
  });

  test('are limited to 65,536, and free their capacity however they end', async () => {
    const rig = new Rig();
    const fill = (count: number): Promise<void>[] => Array.from({ length: count }, () => rig.batcher.add());
    const confirmed = fill(65_536 - 30);
    rig.batcher.begin();
    const expired = fill(10);
    rig.batcher.begin();
    rig.respond(1, 1000);
    rig.clock.advance(1);
    const lost = fill(20);
    await expect(rig.batcher.add()).rejects.toThrow('too many requests');
    rig.respond(0, 0);
    rig.batcher.begin();
    rig.batcher.leaderChanged();
    rig.clock.advance(TIMEOUT_MS);
    rig.batcher.tick(rig.clock.nowMs);
    const outcomes = await Promise.allSettled([...confirmed, ...expired, ...lost]);
    expect(outcomes.filter(({ status }) => status === 'rejected').length).toBe(30);
    void fill(65_536);
    await expect(rig.batcher.add()).rejects.toThrow('too many requests');
  });

  test('ignore responses with a malformed or unknown context', async () => {
    const rig = new Rig();
    const read = rig.read();
    rig.batcher.begin();
    rig.batcher.answered(0, new Uint8Array(0));
    rig.batcher.answered(0, new Uint8Array(9));
    rig.batcher.answered(0, new Uint8Array(8));
    await rig.settle();
    expect(read.text).toBe('waiting');
  });

  test('all fail with "server stopped" on stop()', async () => {
    const rig = new Rig();
    const reads = [rig.read()];
    rig.batcher.begin();
    rig.respond(0, 50);
    reads.push(rig.read());
    rig.batcher.begin();
    reads.push(rig.read());
    rig.batcher.stop();
    rig.apply(50);
    rig.respond(1, 50);
    await rig.settle();
    expect(reads.map(({ text }) => text)).toEqual(['server stopped', 'server stopped', 'server stopped']);
  });
});
