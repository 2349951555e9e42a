import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import { RejoiningWatch, type RejoiningWatchDeps } from '#member/wiring/rejoining-watch.ts';
import { newMessage } from '#core/raft/messages.ts';
import { RejoiningRules } from '#core/raft/rejoining.ts';
import type { RejoiningRole } from '#core/raft/types.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const [SELF, LEARNER, REMOVED, X, Y] = [1n, 2n, 3n, 4n, 5n];

const member = (id: bigint) => ({ id, peerURLs: [String(id)], isLearner: id === LEARNER });
const listAt = (appliedIndex: number, ...ids: bigint[]) => ({ members: ids.map(member), progress: { appliedIndex } });

/** A member that has rejoined through the learner. A peer without a list does not respond. */
function rejoined(
  lists: Map<bigint, ReturnType<typeof listAt>>,
  { contacts = [SELF, LEARNER], isLearner = false } = {},
) {
  const clock = new ManualClock();
  const roles: RejoiningRole[] = [];
  const members = ([url = '']: string[]) => {
    const list = lists.get(BigInt(url));
    return list === undefined ? Promise.reject(new Error('unreachable')) : Promise.resolve(list);
  };
  const deps = {
    raft: { id: SELF, isRejoining: true, setRejoiningRole: (role: RejoiningRole) => roles.push(role) },
    cluster: { members: () => [] },
    contacts: contacts.map(member),
    transport: { remoteUrls: (id: bigint) => [String(id)] },
    calls: { members },
    clock,
  };
  const mark = { isCertain: true, isLearner, otherOfTwo: undefined };
  const watch = new RejoiningWatch(deps as unknown as RejoiningWatchDeps, mark);
  return async (sender: bigint): Promise<RejoiningRole | undefined> => {
    watch.heardFrom({ from: sender, type: MessageType.MsgPreVote });
    await setImmediate();
    clock.advance(1000);
    return roles.at(-1);
  };
}

it('a rejoining member learns of the only other voter only once every known peer has returned its member list', async () => {
  const lists = new Map([[X, listAt(20, SELF, LEARNER, X)]]);
  const roleAfter = rejoined(lists);
  expect(await roleAfter(X)).toBeUndefined();
  lists.set(LEARNER, listAt(5, SELF, LEARNER));
  expect(await roleAfter(X)).toEqual({ isLearner: false, otherOfTwo: X });
});

it('a rejoining member does not treat a removed member as the only other voter after it has seen a newer member list', async () => {
  const roleAfter = rejoined(
    new Map([
      [LEARNER, listAt(5, SELF, LEARNER)],
      [REMOVED, listAt(10, SELF, LEARNER, REMOVED)],
      [X, listAt(20, SELF, LEARNER, X, Y)],
    ]),
  );
  await roleAfter(X);
  expect(await roleAfter(REMOVED)).toEqual({ isLearner: false, otherOfTwo: undefined });
});

it('a rejoining learner learns of its promotion from the member list of a peer that requests its vote', async () => {
  const roleAfter = rejoined(new Map([[X, listAt(20, SELF, X)]]), { contacts: [SELF, X], isLearner: true });
  expect(await roleAfter(X)).toEqual({ isLearner: false, otherOfTwo: X });
});

it("a rejoining member without known peers does not decide its role from the candidate's member list alone", async () => {
  const roleAfter = rejoined(new Map([[REMOVED, listAt(10, SELF, REMOVED)]]), { contacts: [] });
  expect(await roleAfter(REMOVED)).toBeUndefined();
});

it('a rejoining member of two withholds its vote for two terms, and counts anew when the other voter changes', () => {
  const rejoining = new RejoiningRules({ isLearner: false, otherOfTwo: REMOVED });
  const isTooEarly = (from: bigint, term: number): boolean =>
    rejoining.isTooEarly({ ...newMessage(MessageType.MsgVote, SELF), from, term });
  expect(isTooEarly(REMOVED, 3)).toBe(true);
  rejoining.setRole({ isLearner: false, otherOfTwo: X });
  expect([9, 10, 11].map((term) => isTooEarly(X, term))).toEqual([true, true, false]);
});
