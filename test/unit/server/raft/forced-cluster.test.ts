import { describe, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { ConfChangeType, decodeConfChange, encodeConfChange, EntryType, type Entry } from '#core/gen/raftpb.ts';
import { decodeMember } from '#core/membership/member.ts';
import { forceNewCluster, type ForcedClusterInput } from '#server/raft/forced-cluster.ts';

const { ConfChangeAddLearnerNode, ConfChangeAddNode, ConfChangeRemoveNode, ConfChangeUpdateNode } = ConfChangeType;
const NO_MEMBERS = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };

const normal = (index: number, term = 2): Entry => ({ type: EntryType.EntryNormal, term, index, data: EMPTY });

function conf(index: number, type: number, nodeId: bigint): Entry {
  const data = encodeConfChange({ id: 7n, type, nodeId, context: EMPTY });
  return { type: EntryType.EntryConfChange, term: 2, index, data };
}

function force(input: Partial<ForcedClusterInput>) {
  const forced = forceNewCluster({
    self: 1n,
    peerURLs: ['http://b:1', 'http://a:1'],
    confState: { ...NO_MEMBERS, voters: [1n, 2n, 3n] },
    appliedIndex: 0,
    hardState: { term: 3, vote: 2n, commit: 0 },
    entries: [],
    ...input,
  });
  const changes = forced.changes.map(({ term, index, type, data }) => {
    expect(type).toBe(EntryType.EntryConfChange);
    const { type: kind, nodeId, context } = decodeConfChange(data);
    return { term, index, kind, nodeId, context };
  });
  return { ...forced, changes, changed: changes.map(({ kind, nodeId }) => [kind, nodeId]) };
}

describe('--force-new-cluster', () => {
  test('appends and commits a removal of every other member, in the current term', () => {
    const { changed, changes, entries, hardState } = force({
      hardState: { term: 3, vote: 2n, commit: 5 },
      entries: [4, 5, 6, 7].map((index) => normal(index)),
    });
    expect(changed).toEqual([
      [ConfChangeRemoveNode, 2n],
      [ConfChangeRemoveNode, 3n],
    ]);
    expect(changes.map(({ index, term }) => [index, term])).toEqual([
      [8, 3],
      [9, 3],
    ]);
    expect(entries.map(({ index }) => index)).toEqual([4, 5, 6, 7, 8, 9]);
    expect(hardState).toEqual({ term: 3, vote: 2n, commit: 9 });
  });

  test('accounts for unapplied membership changes in the log, including an uncommitted addition', () => {
    const entries = [
      conf(9, ConfChangeRemoveNode, 1n),
      conf(10, ConfChangeAddLearnerNode, 4n),
      conf(11, ConfChangeRemoveNode, 2n),
      conf(12, ConfChangeUpdateNode, 5n),
      conf(13, ConfChangeAddNode, 6n),
    ];
    const { changed } = force({ appliedIndex: 9, hardState: { term: 3, vote: 0n, commit: 12 }, entries });
    expect(changed).toEqual([
      [ConfChangeRemoveNode, 3n],
      [ConfChangeRemoveNode, 4n],
      [ConfChangeRemoveNode, 6n],
    ]);
  });

  test('first promotes the local member if it is a learner', () => {
    const { changed, changes } = force({ confState: { ...NO_MEMBERS, voters: [2n], learners: [1n] } });
    expect(changed).toEqual([
      [ConfChangeAddNode, 1n],
      [ConfChangeRemoveNode, 2n],
    ]);
    expect(changes[0] && decodeMember(changes[0].context)).toMatchObject({ id: 1n, isPromote: true });
  });

  test('first adds the local member if the log lacks its addition', () => {
    const { changed, changes } = force({ confState: { ...NO_MEMBERS, voters: [2n] } });
    expect(changed).toEqual([
      [ConfChangeAddNode, 1n],
      [ConfChangeRemoveNode, 2n],
    ]);
    const urls = ['http://a:1', 'http://b:1'];
    expect(changes[0] && decodeMember(changes[0].context)).toMatchObject({ id: 1n, peerURLs: urls, isPromote: false });
  });

  test('changes no membership for a sole member, and commits its existing entries', () => {
    const { changed, entries, hardState } = force({
      confState: { ...NO_MEMBERS, voters: [1n] },
      hardState: { term: 3, vote: 1n, commit: 4 },
      entries: [normal(4), normal(5)],
    });
    expect([changed, entries.length, hardState.commit]).toEqual([[], 2, 5]);
  });
});
