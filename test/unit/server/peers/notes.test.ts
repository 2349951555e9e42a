/** Members of different releases exchange notes, so their bytes must not change. */
import { expect, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { MessageType, decodeMessage, encodeMessage } from '#core/gen/raftpb.ts';
import { newMessage } from '#core/raft/messages.ts';
import { decodeNote, encodeNote, type MembersNote, type Note } from '#server/peers/notes.ts';

const MEMBER = { id: 1n, name: 'a', peerURLs: ['p'], clientURLs: ['c'], isLearner: false };

test.each<Readonly<{ note: Note | MembersNote; hex: string }>>([
  {
    note: { kind: 'state request', from: 7 },
    hex: '080b10021801200028003007400050015800620d737461746520726571756573746800',
  },
  {
    note: { kind: 'digest response', from: 3, to: 9, digest: 77, isAffirmed: true, baselines: [] },
    hex: '080b100218012000284d30033a1808001000180022107b22626173656c696e6573223a5b5d7d400950005800620f64696765737420726573706f6e73656800',
  },
  {
    note: { kind: 'summary query', baselines: [], summary: { index: 4, counters: [5] } },
    hex: '080b100218012000280030003a3d08001000180022357b22626173656c696e6573223a5b5d2c2273756d6d617279223a7b22696e646578223a342c22636f756e74657273223a5b355d7d7d400050015800620d73756d6d6172792071756572796800',
  },
  {
    note: { kind: 'members query', runId: 99 },
    hex: '080b10021801200028003000400050005863620d6d656d626572732071756572796800',
  },
  {
    note: {
      kind: 'members response',
      runId: 99,
      members: [MEMBER],
      progress: { logTerm: 2, lastIndex: 9, appliedIndex: 8 },
    },
    hex: '080b100218012000280230093a3f08001000180022377b226964223a312c227065657255524c73223a5b2270225d2c226e616d65223a2261222c22636c69656e7455524c73223a5b2263225d7d40085000586362106d656d6265727320726573706f6e73656800',
  },
])('a $note.kind message between members encodes to the recorded bytes, and decodes from them', ({ note, hex }) => {
  expect(Buffer.from(encodeMessage(encodeNote(1n, 2n, note))).toString('hex')).toBe(hex);
  expect(decodeNote(decodeMessage(Buffer.from(hex, 'hex')))).toMatchObject({ ...note, sender: 1n });
});

test.each([
  ['has an unknown kind', MessageType.MsgSnapStatus, 'later kind'],
  ['is a Raft message', MessageType.MsgHeartbeat, 'digest'],
])('decodeNote returns undefined for a message that %s', (_name, type, kind) => {
  expect(decodeNote({ ...newMessage(type, 1n), context: utf8Encode(kind) })).toBeUndefined();
});
