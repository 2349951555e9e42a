import { expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { ConfChangeType, encodeConfChange, EntryType, type Entry } from '#core/gen/raftpb.ts';
import { Cluster } from '#core/membership/cluster.ts';
import { encodeMember, encodePromotion } from '#core/membership/member.ts';
import { rehearse } from '#server/raft/rehearsal.ts';

const { ConfChangeAddLearnerNode, ConfChangeAddNode, ConfChangeRemoveNode, ConfChangeUpdateNode } = ConfChangeType;

const member = (id: bigint, host: string, isLearner = false) =>
  encodeMember({ id, name: '', peerURLs: [`http://${host}:2380`], clientURLs: [], isLearner });

function change(type: number, nodeId: bigint, context = EMPTY): Entry {
  const data = encodeConfChange({ id: 7n, type, nodeId, context });
  return { type: EntryType.EntryConfChange, term: 2, index: 1, data };
}

/** Member 1 runs on host `a`. */
function rehearseOnOneMember(entries: Entry[]) {
  const refuse = () => expect.unreachable('a rehearsal wrote to a table');
  const rows = (table: string) => (table === 'members' ? [{ key: EMPTY, value: member(1n, 'a') }] : []);
  const applied = new Cluster({ put: refuse, delete: refuse, rows });
  const { accepted, cluster } = rehearse(applied, entries, 1);
  expect(applied.members().map(({ id }) => id)).toEqual([1n]);
  return { accepted, voters: cluster.voters().map(({ id }) => id) };
}

test('each change sees the effect of the earlier ones', () => {
  const entries = [
    change(ConfChangeUpdateNode, 1n, member(1n, 'b')),
    change(ConfChangeAddLearnerNode, 2n, member(2n, 'a', true)),
    change(ConfChangeAddNode, 2n, encodePromotion(2n)),
    change(ConfChangeRemoveNode, 1n),
  ];
  expect(rehearseOnOneMember(entries)).toEqual({ accepted: entries, voters: [2n] });
});

test('a removed ID is not added again', () => {
  const removal = change(ConfChangeRemoveNode, 1n);
  const entries = [removal, change(ConfChangeAddNode, 1n, member(1n, 'a'))];
  expect(rehearseOnOneMember(entries)).toEqual({ accepted: [removal], voters: [] });
});

test("a member is not added with another member's peer URL", () => {
  expect(rehearseOnOneMember([change(ConfChangeAddNode, 2n, member(2n, 'a'))])).toEqual({ accepted: [], voters: [1n] });
});
