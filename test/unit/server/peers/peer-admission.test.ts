/** Which peers a member accepts Raft messages from while it holds only the bootstrap entries. */
import { describe, expect, test } from 'vitest';
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Member } from '#core/membership/member.ts';
import type { Clock } from '#core/ports/clock.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { newMessage } from '#core/raft/messages.ts';
import { PeerAdmission } from '#server/peers/peer-admission.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { PeerCallError } from '#server/peers/peer-transport.ts';

type PeerResponse = readonly Member[] | 'connection refused' | 'no response';

function list(...served: readonly number[]): readonly Member[] {
  return [1, 2, 3].map((id) => listed(id, served.includes(id)));
}

function listed(id: number, hasServed: boolean): Member {
  const clientURLs = hasServed ? [`http://m${id}:2379`] : [];
  return { id: BigInt(id), name: `m${id}`, peerURLs: [`http://m${id}:2380`], clientURLs, isLearner: false };
}

/** Member 1 bootstraps. Its peers give these responses, and report this last log term and these applied indexes. */
function initialMember(
  responses: Record<number, PeerResponse>,
  logTerm?: number,
  applied: Record<number, number> = {},
) {
  const state = {
    nowMs: 0,
    responses,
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
        const response = state.responses[id] ?? 'connection refused';
        if (response === 'no response') return new Promise(() => {});
        if (response === 'connection refused') return Promise.reject(new PeerCallError(response));
        return Promise.resolve({
          clusterId: 7n,
          members: response,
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
  /** Sends a vote request and lets all peer queries finish. Returns the number of messages delivered to Raft. */
  const requestVoteFrom = async (from: number): Promise<number> => {
    state.nowMs += 1000;
    contact.take({ ...newMessage(MessageType.MsgVote, 1n), from: BigInt(from), term: 3 });
    await new Promise((resolve) => setImmediate(resolve));
    return state.delivered.length;
  };
  return { state, requestVoteFrom };
}

describe('an initial member', () => {
  test('accepts Raft messages from a peer that lists no member as started, although the third member refuses connections', async () => {
    expect(await initialMember({ 2: list() }).requestVoteFrom(2)).toBe(1);
  });

  test('accepts Raft messages after a timeout if a peer never responds', async () => {
    const { state, requestVoteFrom } = initialMember({ 2: list(), 3: 'no response' });
    expect(await requestVoteFrom(2)).toBe(0);
    for (const run of state.timers) run();
    await new Promise((resolve) => setImmediate(resolve));
    expect(state.delivered).toHaveLength(1);
  });

  test('accepts Raft messages from a running cluster if all peers report that it has never run', async () => {
    expect(await initialMember({ 2: list(2, 3), 3: list(2, 3) }).requestVoteFrom(2)).toBe(1);
  });

  test('accepts no Raft message while one peer of a running cluster is down, and exits once that peer reports its earlier run', async () => {
    const { state, requestVoteFrom } = initialMember({ 2: list(3) });
    expect(await requestVoteFrom(2)).toBe(0);
    state.responses[3] = list(1, 2, 3);
    expect([await requestVoteFrom(2), state.fatal]).toEqual([
      0,
      [expect.stringMatching(/^member 1 has already been bootstrapped: /)],
    ]);
  });

  test('waits for all peers if one has a non-empty log but lists no member as started', async () => {
    const { state, requestVoteFrom } = initialMember({ 2: list() }, 2);
    expect(await requestVoteFrom(2)).toBe(0);
    state.responses[3] = list();
    expect(await requestVoteFrom(2)).toBeGreaterThan(0);
  });

  test('accepts messages from a lagging peer only once that peer has the entries that this member may have acknowledged earlier', async () => {
    const { state, requestVoteFrom } = initialMember({ 2: list(3), 3: list(3) }, 2);
    state.lastIndexes = { 2: 7, 3: 6 };
    expect(await requestVoteFrom(3)).toBe(0);
    state.lastIndexes = { 2: 9, 3: 7 };
    expect(await requestVoteFrom(3)).toBeGreaterThan(0);
  });

  test('accepts messages only from the peer with the longest log, until it has applied those entries itself', async () => {
    const { state, requestVoteFrom } = initialMember({ 2: list(3), 3: list(3) }, 2);
    state.lastIndexes = { 2: 7, 3: 0 };
    expect([await requestVoteFrom(3), await requestVoteFrom(2), await requestVoteFrom(3)]).toEqual([0, 1, 1]);
    // That peer becomes leader, and this member starts serving.
    state.responses = { 2: list(1, 2, 3) };
    expect([await requestVoteFrom(3), state.fatal]).toEqual([1, []]);
    state.appliedIndex = 7;
    expect(await requestVoteFrom(3)).toBeGreaterThan(1);
  });

  test('queries the members that replaced other initial members before it accepts any message', async () => {
    const members = [listed(1, false), listed(2, true), listed(4, true)];
    const { state, requestVoteFrom } = initialMember({ 2: members });
    expect([await requestVoteFrom(2), await requestVoteFrom(4)]).toEqual([0, 0]);
    state.responses[4] = members;
    expect(await requestVoteFrom(2)).toBeGreaterThan(0);
  });

  test('does not wait for a removed initial member that only a lagging peer still lists', async () => {
    const removed3 = [listed(1, false), listed(2, true), { ...listed(4, false), isLearner: true }];
    const lagging = [...list(2, 3), { ...listed(4, false), isLearner: true }];
    const responses = { 2: removed3, 4: lagging };
    expect(await initialMember(responses, 2, { 2: 10, 4: 8 }).requestVoteFrom(2)).toBeGreaterThan(0);
    // Here the newest member list still has the removed member as a voter.
    expect(await initialMember(responses, 2, { 2: 8, 4: 10 }).requestVoteFrom(2)).toBe(0);
  });

  test('learns of its earlier run from members added later, if no other initial member is left', async () => {
    const { state, requestVoteFrom } = initialMember({ 4: [listed(1, true), listed(4, true)] });
    expect([await requestVoteFrom(4), state.fatal.length]).toEqual([0, 1]);
  });
});
