import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { DEFAULT_TIMING } from '#adapters/peer/timing.ts';
import { verifiedChunks } from '#server/peers/verified-chunks.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const CHUNK_BYTES = 100;
const CONTENT = Array.from({ length: 3 * CHUNK_BYTES }, (_, at) => at % 251);

function startTransfer() {
  const clock = new ManualClock();
  const verification = Promise.withResolvers<boolean>();
  const image = {
    metadata: { index: 1, term: 1, confState: undefined },
    sizeBytes: CONTENT.length,
    isVerified: verification.promise,
    pieces: async function* () {
      for (let at = 0; at < CONTENT.length; at += CHUNK_BYTES)
        yield new Uint8Array(CONTENT.slice(at, at + CHUNK_BYTES));
    },
    close: () => {},
  };
  const sent: number[] = [];
  const send = async (): Promise<void> => {
    for await (const chunk of verifiedChunks(image, clock)) sent.push(...chunk);
  };
  return { clock, verification, sent, ended: send() };
}

test('all chunks but the last are sent during the verification', async () => {
  const { verification, sent, ended } = startTransfer();
  await settle();
  expect(sent).toHaveLength(2 * CHUNK_BYTES);
  verification.resolve(true);
  await ended;
  expect(sent).toEqual(CONTENT);
});

test('a verification that fails at once ends the transfer early', async () => {
  const { verification, sent, ended } = startTransfer();
  verification.resolve(false);
  await expect(ended).rejects.toThrow('has not passed its verification');
  expect(sent.length).toBeLessThanOrEqual(CHUNK_BYTES);
});

test('the receiver does not time out during a slow verification', async () => {
  const { clock, verification, sent, ended } = startTransfer();
  await settle();
  for (let round = 0; round < 10; round++) {
    const before = sent.length;
    clock.advance(DEFAULT_TIMING.snapshotStallMs / 2);
    await settle();
    expect(sent.length).toBeGreaterThan(before);
  }
  verification.resolve(true);
  await ended;
  expect(sent).toEqual(CONTENT);
});

test('the last byte of a damaged image is never sent, however long the verification takes', async () => {
  const { clock, verification, sent, ended } = startTransfer();
  for (let round = 0; round < 2 * CHUNK_BYTES; round++) {
    await settle();
    clock.advance(DEFAULT_TIMING.snapshotStallMs);
  }
  verification.resolve(false);
  await expect(ended).rejects.toThrow('has not passed its verification');
  expect(sent).toEqual(CONTENT.slice(0, -1));
});
