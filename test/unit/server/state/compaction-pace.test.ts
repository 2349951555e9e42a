import { expect, test } from 'vitest';
import { CompactionPace, VERSION_BYTES } from '#server/state/compaction-pace.ts';

const WRITES_PER_MS = 2;
const STEP_VERSIONS = 16;

test.each([VERSION_BYTES, 4 * VERSION_BYTES, 40 * VERSION_BYTES])(
  'a compaction deletes a little more than one version per write, if a deletion takes %i bytes',
  (versionBytes) => {
    let [nowMs, deleted] = [0, 0];
    const writes = (): number => WRITES_PER_MS * nowMs;
    const pace = new CompactionPace({
      writes,
      lastSyncMs: () => 20,
      lastCommitMs: () => 200,
      monotonicMs: () => nowMs,
    });
    for (nowMs = 1; nowMs < 10_000; nowMs++) {
      for (; !pace.isAhead(); deleted += STEP_VERSIONS) pace.add(STEP_VERSIONS, STEP_VERSIONS * versionBytes);
    }
    expect(deleted / writes()).toBeCloseTo(1.25, 1);
  },
);
