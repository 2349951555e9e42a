import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { LeaseKeepAliveResponseInit } from '#core/gen/rpc.ts';
import { RENEWALS_MAX, RENEWALS_PER_CONNECTION_MAX, RenewalSlots, RenewalStream } from '#server/api/renewal-stream.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** A stream with `count` requests, for lease IDs from 0. The test completes its renewals. */
function open(count: number, slots = new RenewalSlots(), connection: unknown = 'a') {
  const clock = new ManualClock();
  const caller = { token: undefined, commonName: undefined, cancelled: false, connection };
  const calls: { ID: bigint; succeed: () => void; fail: (error: Error) => void }[] = [];
  const sent: unknown[] = [];
  const stream = new RenewalStream({
    caller,
    slots,
    clock,
    sink: { respond: ({ ID }) => sent.push(Number(ID)), fail: (error) => sent.push(String(error)), changed: () => {} },
    renew: (ID) =>
      new Promise<LeaseKeepAliveResponseInit>((resolve, fail) =>
        calls.push({ ID, succeed: () => resolve({ ID, TTL: 10 }), fail }),
      ),
  });
  for (let ID = 0n; ID < count; ID++) stream.add(ID);
  const succeed = async (...indexes: number[]) => {
    for (const index of indexes) calls[index]!.succeed();
    await settle();
  };
  return { clock, caller, calls, sent, stream, succeed };
}

test('starts renewals concurrently, and responds in request order', async () => {
  const { calls, sent, stream, succeed } = open(3);
  expect(calls).toHaveLength(3);
  await succeed(2, 1);
  expect(sent).toEqual([]);
  await succeed(0);
  expect(sent).toEqual([0, 1, 2]);
  expect(stream.isIdle).toBe(true);
});

test('renews leases again, concurrently, if their responses have waited 1 s behind an earlier renewal on the stream', async () => {
  const { clock, calls, sent, succeed } = open(3);
  await succeed(1, 2);
  clock.advance(1000);
  await succeed(0);
  expect(sent).toEqual([0]);
  expect(calls.map(({ ID }) => ID)).toEqual([0n, 1n, 2n, 1n, 2n]);
  await succeed(3, 4);
  expect(sent).toEqual([0, 1, 2]);
});

test('an error ends the stream after the responses before it', async () => {
  const { calls, sent, succeed } = open(3);
  calls[1]!.fail(new Error('denied'));
  await succeed(2, 0);
  expect(sent).toEqual([0, 'Error: denied']);
});

test('renewals above the per-connection limit wait, but each stream may still run one, and other connections are unaffected', async () => {
  const slots = new RenewalSlots();
  const first = open(RENEWALS_PER_CONNECTION_MAX + 2, slots);
  expect(first.calls).toHaveLength(RENEWALS_PER_CONNECTION_MAX + 1);
  expect(first.stream.isSaturated).toBe(true);
  expect(open(5, slots).calls).toHaveLength(1);
  expect(open(5, slots, 'b').calls).toHaveLength(5);
  await first.succeed(0);
  expect(first.calls).toHaveLength(RENEWALS_PER_CONNECTION_MAX + 2);
  expect(first.stream.isSaturated).toBe(false);
});

test('concurrent renewals across all connections are capped at the global limit plus one per stream', () => {
  const slots = new RenewalSlots();
  const streams = Array.from({ length: 10 }, (_, connection) => open(1000, slots, connection));
  expect(streams.flatMap(({ calls }) => calls)).toHaveLength(RENEWALS_MAX + streams.length);
});

test('a cancelled stream starts no more renewals, and returns its slots', async () => {
  const slots = new RenewalSlots();
  const { caller, calls, sent, succeed } = open(RENEWALS_PER_CONNECTION_MAX + 10, slots);
  caller.cancelled = true;
  await succeed(...calls.keys());
  expect(calls).toHaveLength(RENEWALS_PER_CONNECTION_MAX + 1);
  expect(sent).toEqual([]);
  expect(open(RENEWALS_PER_CONNECTION_MAX + 10, slots).calls).toHaveLength(RENEWALS_PER_CONNECTION_MAX + 1);
});
