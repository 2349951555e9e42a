import { expect, test, vi } from 'vitest';
import { CorruptionChecker, type CorruptionCheckerDeps } from '#server/background/corruption-checker.ts';

const HASH = { hash: 7, hashRevision: 5, compactRevision: 1 };

test.each([
  ['there was no compaction', [], [1n, 2n], 0],
  ['there is no peer', [HASH], [1n], 0],
  ['a peer no longer has the hash', [HASH], [1n, 2n], 1],
])('the compaction hash check logs its end if %s', async (_name, compactionHashes, ids, checked) => {
  const logger = { info: vi.fn<() => void>(), warn: () => {} };
  const deps = {
    memberId: 1n,
    node: { isLeader: true },
    store: { compactionHashes },
    cluster: { members: () => ids.map((id) => ({ id, peerURLs: [] })) },
    calls: { hashKv: () => Promise.reject(new Error('compacted')) },
    logger,
  } as unknown as CorruptionCheckerDeps;
  await new CorruptionChecker(deps, { periodMs: 0, compactionPeriodMs: 0 }).checkCompactions();
  expect(logger.info.mock.calls).toEqual([['finished compaction hash check', { 'number-of-hashes-checked': checked }]]);
});
