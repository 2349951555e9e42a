import { expect, test } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import { newMessage } from '#core/raft/messages.ts';
import { Acknowledgements } from '#server/raft/acknowledgements.ts';

const ACCEPTED = { ...newMessage(MessageType.MsgAppResp, 1n), term: 2, index: 7 };
const COMMIT_ONLY = { hardState: { term: 2, vote: 1n, commit: 7 }, mustSync: false, messagesAfterAppend: [ACCEPTED] };

function after(...earlier: (typeof ACCEPTED)[]): Acknowledgements {
  const acknowledgements = new Acknowledgements();
  acknowledgements.worthSending({ hardState: undefined, mustSync: true, messagesAfterAppend: earlier });
  return acknowledgements;
}

test('a repeated MsgAppResp is suppressed for a commit update, but sent for a retransmitted append', () => {
  const acknowledgements = after(ACCEPTED);
  expect(acknowledgements.worthSending(COMMIT_ONLY)).toEqual([]);
  expect(acknowledgements.worthSending({ ...COMMIT_ONLY, hardState: undefined })).toEqual([ACCEPTED]);
});

test('the first MsgAppResp after a start is always sent, and so is one that follows a WAL sync', () => {
  expect(after().worthSending(COMMIT_ONLY)).toEqual([ACCEPTED]);
  expect(after(ACCEPTED).worthSending({ ...COMMIT_ONLY, mustSync: true })).toEqual([ACCEPTED]);
});

test.each([{ index: 8 }, { term: 3 }, { to: 2n }, { reject: true }, { type: MessageType.MsgPreVoteResp }])(
  'a response that differs in %o is not suppressed as a duplicate, in either order',
  (change) => {
    const other = { ...ACCEPTED, ...change };
    expect(after(ACCEPTED).worthSending({ ...COMMIT_ONLY, messagesAfterAppend: [ACCEPTED, other] })).toContain(other);
    expect(after(other).worthSending(COMMIT_ONLY)).toEqual([ACCEPTED]);
  },
);
