import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { SnapshotSpace } from '#server/state/snapshot-space.ts';
import { DatabaseImages, type DatabaseImagesDeps } from '#member/snapshot/database-images.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('an image that a peer does not take is closed once writes need the pages that it pins', async () => {
  const clock = new ManualClock();
  const volumes = { availableBytes: 1e6, marginBytes: 3e7, spillBytesMax: 0, unusableBytes: 0 };
  let closes = 0;
  const pinned = { view: { get: () => undefined }, sizeBytes: 1, read: () => {}, close: () => closes++ };
  const image = await new DatabaseImages({
    backend: { sizeBytes: () => 1, sizeInUseBytes: () => 1, image: () => pinned },
    flusher: { flush: (done: () => void) => done(), hold: (done: () => void) => done(), release: () => {} },
    clock,
    space: new SnapshotSpace({ clock, logger: silentLogger, volumes, fileBytes: () => 1 }),
    verify: () => Promise.resolve(true),
  } as unknown as DatabaseImagesDeps).open();
  clock.advance(100);
  expect(closes).toBe(0);
  volumes.unusableBytes = 1e7;
  clock.advance(100);
  expect(closes).toBe(1);
  await expect(image?.pieces()[Symbol.asyncIterator]().next()).rejects.toThrow('before it filled the data volume');
});
