import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { decodeRangeRequest } from '#core/gen/rpc.ts';
import { awaitGate } from '#server/api/worker-ranges.ts';
import { SELF, type Caller } from '#server/callers/caller.ts';
import { RangeGate } from '#server/state/range-gate.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function warming(starting?: () => Promise<void> | undefined): { gate: RangeGate; clock: ManualClock; end: () => void } {
  const clock = new ManualClock();
  const gate = new RangeGate(clock, starting && { starting });
  let onEnd: (bytes: number) => void;
  gate.warmUp({ warmUp: (done) => void (onEnd = done) }, silentLogger);
  return { gate, clock, end: () => onEnd(1) };
}

function isOver(wait: Promise<void> | undefined): Promise<boolean> {
  return Promise.race([wait!.then(() => true), new Promise<boolean>((resolve) => setImmediate(resolve, false))]);
}

test('every range waits for the thread, and a long one for the warm-up too', async () => {
  const thread = Promise.withResolvers<void>();
  const { gate, clock, end } = warming(() => thread.promise);
  const waits = [gate.wait(SELF, false), gate.wait(SELF, true)];
  expect(await Promise.all(waits.map(isOver))).toEqual([false, false]);
  thread.resolve();
  expect(await Promise.all(waits.map(isOver))).toEqual([true, false]);
  end();
  expect([await isOver(waits[1]), clock.hasTimers]).toEqual([true, false]);
});

test('nothing waits on a warm member whose thread runs', () => {
  const { gate, end } = warming(() => undefined);
  end();
  expect(gate.wait(SELF, true)).toBeUndefined();
});

test.each([
  { hasReaders: true, atMs: 0, timeoutMs: Infinity, waitMs: 2000 },
  { hasReaders: false, atMs: 5000, timeoutMs: Infinity, waitMs: 10_000 },
  { hasReaders: false, atMs: 0, timeoutMs: 5000, waitMs: 2500 },
])('the wait is bounded: %o', async ({ hasReaders, atMs, timeoutMs, waitMs }) => {
  const { gate, clock } = warming(hasReaders ? () => new Promise(() => {}) : undefined);
  clock.advance(atMs);
  const wait = gate.wait({ ...SELF, deadlineMs: clock.monotonicMs() + timeoutMs }, true);
  clock.advance(waitMs - 1);
  expect(await isOver(wait)).toBe(false);
  clock.advance(1);
  expect(await isOver(wait)).toBe(true);
});

test('nothing waits for a warm-up that has run for long', () => {
  const { gate, clock } = warming();
  clock.advance(15_000);
  expect(gate.wait(SELF, true)).toBeUndefined();
});

test('a cancelled caller stops waiting', async () => {
  const { gate, clock } = warming();
  const caller: Caller = { ...SELF, onCancel: (callback) => queueMicrotask(callback) };
  expect([await isOver(gate.wait(caller, true)), clock.hasTimers]).toEqual([true, false]);
});

test.each([false, true])('after the warm-up, a range awaits the thread only over cold pages: %s', (isCold) => {
  const { gate, end } = warming(() => new Promise(() => {}));
  end();
  const server = { rangeGate: gate, storage: { isCold } } as Parameters<typeof awaitGate>[0];
  expect(awaitGate(server, SELF, decodeRangeRequest(new Uint8Array())) !== undefined).toBe(isCold);
});
