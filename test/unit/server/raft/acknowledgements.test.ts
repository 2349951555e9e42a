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

test('the news of a commit gets no answer, but the same append again does: the leader has missed the first answer', () => {
  const acknowledgements = after(ACCEPTED);
  expect(acknowledgements.worthSending(COMMIT_ONLY)).toEqual([]);
  expect(acknowledgements.worthSending({ ...COMMIT_ONLY, hardState: undefined })).toEqual([ACCEPTED]);
});

test('the first answer after a start is sent, and so is one that waits for the disk', () => {
  expect(after().worthSending(COMMIT_ONLY)).toEqual([ACCEPTED]);
  expect(after(ACCEPTED).worthSending({ ...COMMIT_ONLY, mustSync: true })).toEqual([ACCEPTED]);
});

test.each([{ index: 8 }, { term: 3 }, { to: 2n }, { reject: true }, { type: MessageType.MsgPreVoteResp }])(
  'what differs by %o is no repetition, whichever comes first',
  (change) => {
    const other = { ...ACCEPTED, ...change };
    expect(after(ACCEPTED).worthSending({ ...COMMIT_ONLY, messagesAfterAppend: [ACCEPTED, other] })).toContain(other);
    expect(after(other).worthSending(COMMIT_ONLY)).toEqual([ACCEPTED]);
  },
);
