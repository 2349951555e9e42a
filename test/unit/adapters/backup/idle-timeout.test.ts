import { expect, test } from 'vitest';
import { IdleTimeout } from '#adapters/backup/idle-timeout.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('aborts a transfer without progress, and allows more time at the end of a large object', async () => {
  const clock = new ManualClock();
  const timeout = new IdleTimeout(clock, 60_000, new AbortController().signal);
  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    clock.advance(59_000);
    yield await Promise.resolve(new Uint8Array(50_000_000));
    clock.advance(59_000);
  };
  for await (const chunk of timeout.watch(chunks())) expect(chunk.length).toBe(50_000_000);
  clock.advance(60_500);
  expect(timeout.signal.aborted).toBe(false);
  clock.advance(600);
  expect(timeout.signal.reason).toEqual(new Error('no answer within 61 s'));
});
