import { describe, expect, it } from 'vitest';
import type { LogFields } from '#core/ports/logger.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { below, KeyQueue, type KeyQueueDeps, type WaitingCaller } from '#server/api/key-queue.ts';
import type { KvApi } from '#server/api/kv-api.ts';
import { LockApi } from '#server/api/lock-api.ts';
import type { ServerCore } from '#server/core.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import { RequestQueue } from '#server/callers/request-queue.ts';

describe('LimitedLogger', () => {
  it('logs a limited number of lines, and reports how many it dropped', () => {
    const lines: LogFields[] = [];
    let nowMs = 0;
    const logger = new LimitedLogger(
      { ...silentLogger, warn: (_, fields = {}) => void lines.push(fields) },
      () => nowMs,
    );
    for (let i = 0; i < 1000; i++) logger.warn('refused', { i });
    expect(lines.length).toBe(50);
    nowMs = 1000;
    logger.warn('refused', { i: 1000 });
    expect(lines.at(-1)).toEqual({ i: 1000, 'left-out': 950 });
    logger.warn('refused', { i: 1001 });
    expect(lines.at(-1)).toEqual({ i: 1001 });
  });
});

describe('LockApi', () => {
  it('admits 16,384 waiting clients, and another one only after one of them has left', async () => {
    const grants: PromiseWithResolvers<never>[] = [];
    const grant = (): Promise<never> => {
      const granted = Promise.withResolvers<never>();
      grants.push(granted);
      return granted.promise;
    };
    const queue = new KeyQueue({ leases: { grant } } as unknown as KeyQueueDeps);
    const locks = new LockApi({} as ServerCore, {} as KvApi, queue);
    const lock = (): Promise<unknown> => locks.lock({} as WaitingCaller, { name: new Uint8Array(1), lease: 0n });
    const [first] = Array.from({ length: 16_384 }, lock);
    await expect(lock()).rejects.toThrow('too many requests');
    grants[0]?.reject(new Error('gone'));
    await expect(first).rejects.toThrow('gone');
    void lock();
    expect(grants.length).toBe(16_385);
  });
});

describe('KeyQueue', () => {
  it('runs at most 16 concurrent range scans per lock or election prefix, without limiting other prefixes', async () => {
    const scanned: string[] = [];
    const range = (_: unknown, { key }: { key: Uint8Array }): Promise<never> => {
      scanned.push(Buffer.from(key).toString());
      return new Promise(() => {});
    };
    const queue = new KeyQueue({ kv: { range } } as unknown as KeyQueueDeps);
    for (let i = 0; i < 100; i++) {
      for (const name of ['same/', `other${i}/`]) void queue.range({} as WaitingCaller, below(Buffer.from(name)));
    }
    await Promise.resolve();
    expect([scanned.filter((name) => name === 'same/').length, scanned.length]).toEqual([16, 116]);
  });
});

describe('RequestQueue', () => {
  it('serializes the requests of one connection, without delaying other connections', async () => {
    const requests = new RequestQueue();
    const [a, b] = [{}, {}];
    const first = Promise.withResolvers<void>();
    const log: string[] = [];
    expect(requests.enter(a, first.promise)).toBeUndefined();
    const second = requests.enter(a, Promise.resolve());
    expect(requests.enter(b, Promise.resolve())).toBeUndefined();
    if (second === undefined || second === false) throw new Error('the second request did not have to wait');
    void second.then(() => log.push('second'));
    await new Promise((resolve) => setImmediate(resolve));
    expect(log).toEqual([]);
    first.resolve();
    await new Promise((resolve) => setImmediate(resolve));
    expect(log).toEqual(['second']);
  });

  it('rejects requests above the per-connection limit, and admits new ones once the queue drains', async () => {
    const requests = new RequestQueue();
    const connection = {};
    const first = Promise.withResolvers<void>();
    const entered = Array.from({ length: 100 }, () => requests.enter(connection, first.promise));
    expect(entered.filter((entry) => entry === false).length).toBe(100 - 65);
    first.resolve();
    await new Promise((resolve) => setImmediate(resolve));
    expect(requests.enter(connection, Promise.resolve())).toBeUndefined();
  });
});
