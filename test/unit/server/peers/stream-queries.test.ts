/** The data-loss check of a member that cannot dial gets the same facts over its peers' streams. */
import { assert, expect, test } from 'vitest';
import type { Message } from '#core/gen/raftpb.ts';
import { DataLossCheck } from '#server/peers/data-loss-check.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { decodeNote, isMembersNote } from '#server/peers/notes.ts';
import { StreamQueries } from '#server/peers/stream-queries.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** Member 1 polls twice. `alter` changes or drops the responses of members 2 and 3. */
async function findingOf(hasRun: boolean, alter = (message: Message): Message | undefined => message): Promise<string> {
  const members = [1n, 2n, 3n].map((id) => {
    return { id, name: '', peerURLs: ['p'], clientURLs: id > 1n || hasRun ? ['c'] : [], isLearner: false };
  });
  const own = { members: () => members, progress: () => ({ logTerm: 2, lastIndex: 9, appliedIndex: 9 }) };
  const send = (messages: readonly Message[]): void => {
    for (const sent of messages) {
      const message = sent.to === 1n ? alter(sent) : sent;
      if (message === undefined) continue;
      const note = decodeNote(message);
      assert(note !== undefined && isMembersNote(note));
      streams[Number(message.to) - 1]?.receive(note, own);
    }
  };
  const transport = { send };
  const streams = members.map(({ id }) => new StreamQueries({ memberId: id, runId: 100 + Number(id), transport }));
  const calls = { ...NO_PEERS.calls(undefined), members: () => Promise.reject(new Error('rejected')) };
  const check = new DataLossCheck({ memberId: 1n, calls, streams: streams[0], clock: new ManualClock() });
  const others = new Map([2n, 3n].map((id) => [id, ['p']]));
  await check.poll(others);
  expect([...check.errors.values()]).toEqual(['rejected', 'rejected']);
  return (await check.poll(others)).kind;
}

test('a member that cannot dial its peers learns over their incoming streams whether it has run before', async () => {
  expect([await findingOf(false), await findingOf(true)]).toEqual(['new', 'has-run']);
});

test.each<[string, (message: Message) => Message | undefined]>([
  ['is lost', () => undefined],
  ['shows a shorter log', (message) => ({ ...message, index: 8 })],
  ['was meant for an earlier run', (message) => ({ ...message, rejectHint: 7 })],
  ['is malformed', (message) => ({ ...message, entries: [{ type: 0, term: 0, index: 0, data: Uint8Array.of(1) }] })],
])('the check stays undecided if one response %s', async (_name, alter) => {
  expect(await findingOf(false, (message) => (message.from === 2n ? alter(message) : message))).toBe('undecided');
});
