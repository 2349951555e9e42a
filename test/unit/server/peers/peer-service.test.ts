/** Receiving snapshots from other members. */
import { describe, expect, test } from 'vitest';
import { MessageType, type ConfState, type Message, type SnapshotMetadata } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { newMessage } from '#core/raft/messages.ts';
import { PeerService, type PeerServiceDeps } from '#server/peers/peer-service.ts';

function setUp() {
  const state = {
    term: 5,
    /** The last index in the log. */
    held: 0,
    stepped: [] as number[],
    stored: [] as number[],
    discarded: [] as number[],
    /** The steps taken for accepted snapshots, in order. */
    steps: [] as string[],
    marking: Promise.resolve(true),
    drained: 0,
    storing: Promise.resolve(),
  };
  const node = {
    get term() {
      return state.term;
    },
    holds: (index: number) => index <= state.held,
    mayFollow: (term: number) => term >= state.term,
    step: (message: Message) => void state.stepped.push(message.type),
    installSnapshot: async ({ snapshot }: Message) => {
      state.steps.push(`log at ${snapshot?.metadata?.index}`);
      return state.marking;
    },
  };
  const parts = {
    server: { node, memberId: 1n, logger: silentLogger },
    isRemoved: (id: bigint) => id === 9n,
    storeSnapshot: async (metadata: SnapshotMetadata, database: AsyncIterable<Uint8Array>) => {
      for await (const chunk of database) state.drained += chunk.length;
      await state.storing;
      const { index } = metadata;
      state.stored.push(index);
      return {
        commit: () => void state.steps.push(`counts ${index}`),
        discard: () => void state.discarded.push(index),
        install: () => void state.steps.push(`taken ${index}`),
      };
    },
    streams: { receive: () => false },
    historyGuard: { admits: () => true },
    onMessage: () => {},
  };
  return { state, service: new PeerService(parts as unknown as PeerServiceDeps) };
}

function confState(more: Partial<ConfState> = {}): ConfState {
  return { voters: [1n, 2n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false, ...more };
}

function snapshotMessage(index: number, term: number, members: ConfState | undefined = confState()): Message {
  const metadata = { index, term: 4, confState: members };
  return { ...newMessage(MessageType.MsgSnap, 1n), from: 2n, term, snapshot: { data: new Uint8Array(0), metadata } };
}

/** A snapshot body during which the term changes. */
async function* laterTerm(state: { term: number }): AsyncGenerator<Uint8Array> {
  await Promise.resolve();
  state.term++;
  yield new Uint8Array(1);
}

async function* database(): AsyncGenerator<Uint8Array> {
  await Promise.resolve();
  yield new Uint8Array(3);
  yield new Uint8Array(4);
}

describe('a received snapshot', () => {
  test('is stored and recorded in the WAL before the sender gets a response', async () => {
    const { state, service } = setUp();
    const marking = Promise.withResolvers<boolean>();
    state.marking = marking.promise;
    let hasResponded = false;
    const received = service.receiveSnapshot(snapshotMessage(10, 5), database()).then(() => (hasResponded = true));
    await new Promise((resolve) => setImmediate(resolve));
    expect(state).toMatchObject({ stored: [10], drained: 7, stepped: [], steps: ['counts 10', 'log at 10'] });
    expect(hasResponded).toBe(false);
    marking.resolve(true);
    await received;
    expect(state.steps).toEqual(['counts 10', 'log at 10', 'taken 10']);
  });

  test('that Raft refuses is not installed', async () => {
    const { state, service } = setUp();
    state.marking = Promise.resolve(false);
    await expect(service.receiveSnapshot(snapshotMessage(10, 5), database())).rejects.toThrow('refused');
    expect(state.steps).toEqual(['counts 10', 'log at 10']);
  });

  test('is discarded if the log catches up or the leader changes during the transfer', async () => {
    const { state, service } = setUp();
    const hold = Promise.withResolvers<void>();
    state.storing = hold.promise;
    const received = service.receiveSnapshot(snapshotMessage(10, 5), database());
    state.held = 12;
    hold.resolve();
    await received;
    expect(state).toMatchObject({ discarded: [10], steps: [], stepped: [MessageType.MsgSnap] });
    state.storing = Promise.resolve();
    state.term = 6;
    await expect(service.receiveSnapshot(snapshotMessage(20, 6), laterTerm(state))).rejects.toThrow('former leader');
    expect(state).toMatchObject({ discarded: [10, 20], steps: [] });
  });

  test('is stored if it lists this member as a learner', async () => {
    const { state, service } = setUp();
    const members = confState({ voters: [2n], learners: [1n] });
    await service.receiveSnapshot(snapshotMessage(10, 5, members), database());
    expect(state.stored).toEqual([10]);
  });

  test('is passed to Raft without being stored if the log already covers it', async () => {
    const { state, service } = setUp();
    state.held = 10;
    await service.receiveSnapshot(snapshotMessage(10, 5), database());
    expect(state).toMatchObject({ stored: [], steps: [], stepped: [MessageType.MsgSnap] });
  });

  test.each([
    ['of a former leader', snapshotMessage(10, 4), 'of a former leader'],
    ['without this member', snapshotMessage(10, 5, confState({ voters: [2n] })), 'lacks this member'],
    ['without members', snapshotMessage(10, 5, { ...confState(), voters: [] }), 'lacks this member'],
    ['without metadata', { ...snapshotMessage(10, 5), snapshot: undefined }, 'says nothing of the members'],
  ])('is refused if it is one %s', async (_, message, text) => {
    const { state, service } = setUp();
    await expect(service.receiveSnapshot(message, database())).rejects.toThrow(text);
    expect(state).toMatchObject({ stored: [], steps: [], stepped: [] });
  });

  test('is refused while another is being received, and accepted after that one has failed', async () => {
    const { state, service } = setUp();
    const hold = Promise.withResolvers<void>();
    state.storing = hold.promise;
    const first = service.receiveSnapshot(snapshotMessage(10, 5), database());
    await expect(service.receiveSnapshot(snapshotMessage(11, 5), database())).rejects.toThrow('another snapshot');
    hold.reject(new Error('ENOSPC'));
    await expect(first).rejects.toThrow('ENOSPC');
    expect(state.steps).toEqual([]);
    state.storing = Promise.resolve();
    await service.receiveSnapshot(snapshotMessage(12, 5), database());
    expect(state).toMatchObject({ stored: [12], steps: ['counts 12', 'log at 12', 'taken 12'] });
  });
});

test('a MsgSnap that arrives as a plain message, without a database, is dropped', () => {
  const { state, service } = setUp();
  service.process(snapshotMessage(10, 5));
  service.process(newMessage(MessageType.MsgHeartbeat, 1n));
  expect(state.stepped).toEqual([MessageType.MsgHeartbeat]);
  expect([service.isRemoved(9n), service.isRemoved(8n)]).toEqual([true, false]);
});
