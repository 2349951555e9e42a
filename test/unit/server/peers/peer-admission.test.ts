/** Whom a member listens to that holds nothing yet but what its cluster began with. */
import { describe, expect, test } from 'vitest';
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { newMessage } from '#core/raft/messages.ts';
import { PeerAdmission } from '#server/peers/peer-admission.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { PeerCallError } from '#server/peers/peer-transport.ts';

type Answer = readonly Member[] | 'nobody answers' | 'no answer';

function list(...served: readonly number[]): readonly Member[] {
  return [1, 2, 3].map((id) => listed(id, served.includes(id)));
}

function listed(id: number, hasServed: boolean): Member {
  const clientURLs = hasServed ? [`http://m${id}:2379`] : [];
  return { id: BigInt(id), name: `m${id}`, peerURLs: [`http://m${id}:2380`], clientURLs, isLearner: false };
}

/** Member 1 founds a cluster; the others say this, have logs that end in that term, and have applied so much. */
function founder(answers: Record<number, Answer>, logTerm?: number, applied: Record<number, number> = {}) {
  const state = {
    nowMs: 0,
    answers,
    appliedIndex: 3,
    lastIndexes: {} as Record<number, number>,
    delivered: [] as Message[],
    fatal: [] as string[],
    timers: new Set<() => void>(),
  };
  const clock: Clock = {
    wallMs: () => state.nowMs,
    monotonicMs: () => state.nowMs,
    after: (_, run) => {
      state.timers.add(run);
      return () => void state.timers.delete(run);
    },
    soon: (run) => void setImmediate(run),
  };
  const contact = new PeerAdmission({
    memberId: 1n,
    others: new Map([2, 3].map((id) => [BigInt(id), [`http://m${id}:2380`]])),
    laterUrls: (id) => (id > 3n ? [`http://m${id}:2380`] : undefined),
    isRestored: false,
    hasNeverSeenLeader: true,
    appliedIndex: () => state.appliedIndex,
    isOver: () => false,
    hash: () => Promise.reject(new Error('not restored')),
    calls: {
      ...NO_PEERS.calls(undefined),
      members: ([url = '']) => {
        const id = Number(/m(\d)/.exec(url)?.[1]);
        const answer = state.answers[id] ?? 'nobody answers';
        if (answer === 'no answer') return new Promise(() => {});
        if (answer === 'nobody answers') return Promise.reject(new PeerCallError(answer));
        return Promise.resolve({
          clusterId: 7n,
          members: answer,
          progress:
            logTerm === undefined
              ? undefined
              : { logTerm, appliedIndex: applied[id] ?? 3, lastIndex: state.lastIndexes[id] },
        });
      },
    },
    deliver: (message) => void state.delivered.push(message),
    onFatal: ({ message }) => void state.fatal.push(message),
    clock,
    logger: silentLogger,
  });
  /** A vote is asked for, and everything said that there is to say; how many messages this member has heard then. */
  const asked = async (from: number): Promise<number> => {
    state.nowMs += 1000;
    contact.take({ ...newMessage(MessageType.MsgVote, 1n), from: BigInt(from), term: 3 });
    await new Promise((resolve) => setImmediate(resolve));
    return state.delivered.length;
  };
  return { state, asked };
}

describe('an initial member', () => {
  test('does not wait for initial members that are still to be started', async () => {
    expect(await founder({ 2: list() }).asked(2)).toBe(1);
  });

  test('does not wait long for a machine that is switched off', async () => {
    const { state, asked } = founder({ 2: list(), 3: 'no answer' });
    expect(await asked(2)).toBe(0);
    for (const run of state.timers) run();
    await new Promise((resolve) => setImmediate(resolve));
    expect(state.delivered).toHaveLength(1);
  });

  test('joins late where all say that it never ran', async () => {
    expect(await founder({ 2: list(2, 3), 3: list(2, 3) }).asked(2)).toBe(1);
  });

  test('is not taken in by one that lags: it waits for a peer that knows its earlier run, and ends', async () => {
    const { state, asked } = founder({ 2: list(3) });
    expect(await asked(2)).toBe(0);
    state.answers[3] = list(1, 2, 3);
    expect([await asked(2), state.fatal]).toEqual([
      0,
      [expect.stringMatching(/^member 1 has already been bootstrapped: /)],
    ]);
  });

  test('does not take a cluster for new whose members have a log but have not heard of anybody who served', async () => {
    const { state, asked } = founder({ 2: list() }, 2);
    expect(await asked(2)).toBe(0);
    state.answers[3] = list();
    expect(await asked(2)).toBeGreaterThan(0);
  });

  test('waits until all others hold what it may have acknowledged before it first served', async () => {
    const { state, asked } = founder({ 2: list(3), 3: list(3) }, 2);
    state.lastIndexes = { 2: 7, 3: 6 };
    expect(await asked(3)).toBe(0);
    state.lastIndexes = { 2: 9, 3: 7 };
    expect(await asked(3)).toBeGreaterThan(0);
  });

  test('listens to who holds all that until then: the others may wait for it', async () => {
    const { state, asked } = founder({ 2: list(3), 3: list(3) }, 2);
    state.lastIndexes = { 2: 7, 3: 0 };
    expect([await asked(3), await asked(2), await asked(3)]).toEqual([0, 1, 1]);
    // It leads, and this member serves.
    state.answers = { 2: list(1, 2, 3) };
    expect([await asked(3), state.fatal]).toEqual([1, []]);
    state.appliedIndex = 7;
    expect(await asked(3)).toBeGreaterThan(1);
  });

  test('asks those that took the places of other initial members, and listens to none of them before', async () => {
    const members = [listed(1, false), listed(2, true), listed(4, true)];
    const { state, asked } = founder({ 2: members });
    expect([await asked(2), await asked(4)]).toEqual([0, 0]);
    state.answers[4] = members;
    expect(await asked(2)).toBeGreaterThan(0);
  });

  test('does not wait for an initial member that was removed, though one that lags does not know of that', async () => {
    const removed3 = [listed(1, false), listed(2, true), { ...listed(4, false), isLearner: true }];
    const lagging = [...list(2, 3), { ...listed(4, false), isLearner: true }];
    const answers = { 2: removed3, 4: lagging };
    expect(await founder(answers, 2, { 2: 10, 4: 8 }).asked(2)).toBeGreaterThan(0);
    // As far as anybody knows, the removed one has a say.
    expect(await founder(answers, 2, { 2: 8, 4: 10 }).asked(2)).toBe(0);
  });

  test('hears of its earlier run from those that came later, where no other initial member is left', async () => {
    const { state, asked } = founder({ 4: [listed(1, true), listed(4, true)] });
    expect([await asked(4), state.fatal.length]).toEqual([0, 1]);
  });
});
