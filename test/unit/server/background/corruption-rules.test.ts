import { describe, expect, test } from 'vitest';
import {
  compactionVerdict,
  differing,
  UNKNOWN_MEMBER,
  suspectOf,
  type PeerHash,
} from '#server/background/corruption-rules.ts';

const SELF = 1n;
const own = { hash: 7, hashRevision: 10, compactRevision: 4, revision: 10 };

function peer(id: bigint, response: Partial<NonNullable<PeerHash['response']>> = {}): PeerHash {
  return { id, response: { ...own, ...response } };
}

const unresponsive = (id: bigint): PeerHash => ({ id, response: undefined });

describe('the initial corruption check', () => {
  test('reports a differing hash only if the compaction revisions are equal', () => {
    expect(differing(own, [peer(2n), unresponsive(3n)])).toEqual([]);
    expect(differing(own, [peer(2n, { hash: 8, compactRevision: 5 })])).toEqual([]);
    expect(differing(own, [peer(2n, { hash: 8 }), peer(3n), peer(4n, { hash: 9 })])).toEqual([2n, 4n]);
  });

  test('accepts the alternative hash of a peer that has meanwhile compacted at that revision', () => {
    expect(differing({ ...own, twin: 8 }, [peer(2n, { hash: 8 }), peer(3n), peer(4n, { hash: 9 })])).toEqual([4n]);
  });
});

describe('the periodic corruption check', () => {
  test('suspects no member if the peers agree, do not respond, or have another compaction revision', () => {
    const peers = [peer(2n), unresponsive(3n), peer(4n, { hash: 8, compactRevision: 3 })];
    expect(suspectOf(SELF, own, { ...own, hashRevision: 12, revision: 12, hash: 70 }, peers)).toBeUndefined();
  });

  test('suspects the leader if its hash changed without a write', () => {
    expect(suspectOf(SELF, own, { ...own, hash: 8 }, [peer(2n)])).toBe(SELF);
  });

  test("ignores a change of the leader's hash across a compaction", () => {
    expect(suspectOf(SELF, own, { ...own, hash: 8, compactRevision: 9 }, [peer(2n)])).toBeUndefined();
  });

  test('suspects the first peer whose hash differs', () => {
    expect(suspectOf(SELF, own, own, [peer(2n), peer(3n, { hash: 8 }), peer(4n, { hash: 9 })])).toBe(3n);
  });

  test('suspects a peer whose revision or compaction revision is ahead of the leader', () => {
    const after = { ...own, hashRevision: 12, revision: 12 };
    expect(suspectOf(SELF, own, after, [peer(2n, { revision: 12 })])).toBeUndefined();
    expect(suspectOf(SELF, own, after, [peer(2n, { revision: 13 })])).toBe(2n);
    expect(suspectOf(SELF, own, after, [peer(2n, { compactRevision: 5 })])).toBe(2n);
  });
});

describe('the compaction hash check', () => {
  test('accepts the alternative hash of peers that have not yet compacted at that revision', () => {
    const compacted = { ...own, twin: 8 };
    expect(compactionVerdict(SELF, compacted, [peer(2n, { hash: 8 }), peer(3n)])).toEqual({
      corrupt: [],
      isConclusive: true,
    });
    expect(compactionVerdict(SELF, compacted, [peer(2n, { hash: 8 }), peer(3n, { hash: 9 })]).corrupt).toEqual([3n]);
  });

  test.each<[string, PeerHash[], ReturnType<typeof compactionVerdict>]>([
    ['passes if all members agree', [peer(2n), peer(3n)], { corrupt: [], isConclusive: true }],
    ['is inconclusive if a peer does not respond', [peer(2n), unresponsive(3n)], { corrupt: [], isConclusive: false }],
    [
      'is inconclusive if a peer has another compaction revision',
      [peer(2n), peer(3n, { hash: 8, compactRevision: 3 })],
      { corrupt: [], isConclusive: false },
    ],
    ['blames a differing minority', [peer(2n), peer(3n, { hash: 8 })], { corrupt: [3n], isConclusive: true }],
    [
      'blames the leader if it is in the minority',
      [peer(2n, { hash: 8 }), peer(3n, { hash: 8 })],
      { corrupt: [SELF], isConclusive: true },
    ],
    [
      'blames two of five members that each have a different hash',
      [peer(2n), peer(3n), peer(4n, { hash: 8 }), peer(5n, { hash: 9 })],
      { corrupt: [4n, 5n], isConclusive: true },
    ],
    [
      'blames an unknown member if the two members of a cluster differ',
      [peer(2n, { hash: 8 })],
      { corrupt: [UNKNOWN_MEMBER], isConclusive: true },
    ],
    [
      'cannot name the corrupt member if the agreeing members are no quorum',
      [peer(2n, { hash: 8 }), unresponsive(3n)],
      { corrupt: [UNKNOWN_MEMBER], isConclusive: true },
    ],
    [
      'cannot name the corrupt member if all hashes differ',
      [peer(2n, { hash: 8 }), peer(3n, { hash: 9 })],
      { corrupt: [UNKNOWN_MEMBER], isConclusive: true },
    ],
  ])('%s', (_, peers, verdict) => expect(compactionVerdict(SELF, own, peers)).toEqual(verdict));
});
