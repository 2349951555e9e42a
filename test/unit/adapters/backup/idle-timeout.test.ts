import { expect, test } from 'vitest';
import { IdleTimeout } from '#adapters/backup/idle-timeout.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('ends when nothing moves, and waits longer at the end of a large object', async () => {
  const clock = new ManualClock();
  const patience = new IdleTimeout(clock, 60_000, new AbortController().signal);
  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    clock.advance(59_000);
    yield await Promise.resolve(new Uint8Array(50_000_000));
    clock.advance(59_000);
  };
  for await (const chunk of patience.watch(chunks())) expect(chunk.length).toBe(50_000_000);
  clock.advance(60_500);
  expect(patience.signal.aborted).toBe(false);
  clock.advance(600);
  expect(patience.signal.reason).toEqual(new Error('no answer within 61 s'));
});
