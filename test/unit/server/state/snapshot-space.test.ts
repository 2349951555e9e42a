import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { SnapshotSpace } from '#server/state/snapshot-space.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function setUp() {
  const clock = new ManualClock();
  const volumes = { availableBytes: 1e8, marginBytes: 3e7, spillBytesMax: 7e7, unusableBytes: 5e7, fileBytes: 1e9 };
  const space = new SnapshotSpace({ clock, logger: silentLogger, volumes, fileBytes: () => volumes.fileBytes });
  return { clock, volumes, space };
}

test.for([
  ['continues while writes have their margin', { unusableBytes: 9e8, availableBytes: 3e7 }, false],
  ['continues on a volume that others have filled', { availableBytes: -1e7 }, false],
  ['continues while it holds less than is left', { unusableBytes: 6e7, availableBytes: 2e7 }, false],
  ['ends once its pin holds more than is left', { unusableBytes: 8e7, availableBytes: 2e7 }, true],
  ['ends if it keeps a replaced file on a full volume', { fileBytes: 1e8, availableBytes: 2e7 }, true],
] as const)('a snapshot %s', ([, change, ends]) => {
  const { clock, volumes, space } = setUp();
  let hasEnded = false;
  space.claim(() => (hasEnded = true));
  Object.assign(volumes, change);
  clock.advance(100);
  expect(hasEnded).toBe(ends);
});

test('files that are written at the same time must fit together', async () => {
  const { space } = setUp();
  const spill = (): Promise<boolean> => space.claim(() => {}).spill(4e7, () => Promise.resolve());
  expect(await Promise.all([spill(), spill()])).toEqual([true, false]);
});

test('a snapshot ends while its file is being written, once writes need that space', () => {
  const { clock, volumes, space } = setUp();
  let hasEnded = false;
  void space.claim(() => (hasEnded = true)).spill(4e7, () => new Promise(() => {}));
  volumes.availableBytes = 2e7;
  clock.advance(100);
  expect(hasEnded).toBe(true);
});
