import { expect, test } from 'vitest';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import { PeerHashes, RUNNING_MAX } from '#server/peers/peer-hashes.ts';

function rig(): { hashes: PeerHashes; jobs: { finish: () => void; fail: (error: Error) => void }[] } {
  const jobs: ReturnType<typeof rig>['jobs'] = [];
  const compute = (hashRevision: number): Promise<HashKv> =>
    new Promise((resolve, fail) => {
      jobs.push({ finish: () => resolve({ hash: 7, hashRevision, compactRevision: -1, revision: 9 }), fail });
    });
  return { hashes: new PeerHashes(compute), jobs };
}

test('concurrent HashKV requests from peers for the same revision share one computation', async () => {
  const { hashes, jobs } = rig();
  const results = Promise.all([hashes.at(5, 100), hashes.at(6, 100), hashes.at(5, 100)]);
  expect(jobs).toHaveLength(2);
  for (const job of jobs) job.finish();
  expect((await results).map(({ hashRevision }) => hashRevision)).toEqual([5, 6, 5]);
});

test('requests for the current revision share a hash only while the revision is unchanged', () => {
  const { hashes, jobs } = rig();
  for (const currentRev of [7, 7, 8]) void hashes.at(0, currentRev);
  expect(jobs).toHaveLength(2);
});

test('a request is refused at the concurrency limit, until a running hash completes', async () => {
  const { hashes, jobs } = rig();
  const [first] = Array.from({ length: RUNNING_MAX }, (_none, at) => hashes.at(at + 1, 100));
  await expect(hashes.at(99, 100)).rejects.toThrow('too many requests');
  jobs[0]?.fail(new Error('compacted'));
  await expect(first).rejects.toThrow('compacted');
  void hashes.at(1, 100);
  expect(jobs).toHaveLength(RUNNING_MAX + 1);
});
