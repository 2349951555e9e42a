import { expect, it } from 'vitest';
import { BackloggedStreams } from '#core/watch/backlogged-streams.ts';

it.each([
  ['drains a full window per iteration but stays backlogged counts as starved', 4e6, 65_536, true],
  ['reads slowly does not count as starved', 4e6, 4096, false],
  ['does not read does not count as starved', 4e6, 0, false],
  ['has caught up does not count as starved', 0, 65_536, false],
])('a client that %s', (_, backlogBytes, bytesPerIteration, isStarving) => {
  const [streams, stream] = [new BackloggedStreams(), { backlogBytes, deliveredBytes: 1e9 }];
  streams.add(stream);
  for (let nowMs = 0; nowMs < 500; nowMs += 25) {
    stream.deliveredBytes += bytesPerIteration;
    expect(streams.isStarving(nowMs)).toBe(isStarving);
  }
  expect(streams.isStarving(1000)).toBe(false);
});
