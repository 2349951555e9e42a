import { expect, test } from 'vitest';
import { decodeWatchResponse } from '#core/gen/rpc.ts';
import { WatchResponseEncoder } from '#core/watch/watch-response-encoder.ts';

test('the encoded header is reused until the leader changes, also within a term and revision', () => {
  const source = { clusterId: 1n, memberId: 2n, raftTerm: 3, leaderId: 0n };
  const encoder = new WatchResponseEncoder(source);
  expect(encoder.headerField(5)).toBe(encoder.headerField(5));
  source.leaderId = 2n ** 63n;
  expect(decodeWatchResponse(encoder.headerField(5)).header).toEqual({ ...source, revision: 5 });
});
