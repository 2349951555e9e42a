import { describe, expect, test, vi } from 'vitest';
import { MessageType, type Message, type SnapshotMetadata } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { newMessage } from '#core/raft/messages.ts';
import type { Cluster } from '#core/membership/cluster.ts';
import type { PeerCalls, PeerTransport, OutgoingSnapshot } from '#server/peers/peer-transport.ts';
import type { LogFeed } from '#server/peers/log-feed.ts';
import { SnapshotDispatch } from '#server/peers/snapshot-dispatch.ts';
import { LogBarrier } from '#server/raft/log-barrier.ts';
import type { DatabaseImage } from '#server/state/snapshot-source.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function setUp(durableIndex = Infinity) {
  const clock = new ManualClock();
  const state = {
    applied: 10,
    /** Controls the outcome of the snapshot in progress. */
    opened: Promise.withResolvers<void>(),
    closed: 0,
    /** The calls to the log feed. */
    fed: [] as string[],
    isFed: false,
    sent: [] as { message: Message; source: OutgoingSnapshot }[],
    failed: [] as bigint[],
    /** The image format that the follower accepts. */
    takes: undefined as string | undefined,
    image: undefined as DatabaseImage | undefined,
    isStopped: false,
  };
  const dispatch = new SnapshotDispatch({
    memberId: 1n,
    log: new LogBarrier({ raft: { committed: Infinity, durableIndex }, clock, timeoutMs: 7000 }),
    snapshots: {
      open: async () => {
        await state.opened.promise;
        const close = (): number => state.closed++;
        return {
          sizeBytes: 5,
          version: '3.6.0',
          chunks: async function* () {},
          pieces: async function* () {},
          sha256: () => new Uint8Array(32),
          close,
        };
      },
    },
    metadata: (): SnapshotMetadata => ({
      index: state.applied,
      term: 2,
      confState: { voters: [1n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
    }),
    images: { form: 'mine', open: async () => state.image, stop: () => void (state.isStopped = true) },
    calls: { versions: async () => ({ server: '3.6.0', imageForm: state.takes }) } as unknown as PeerCalls,
    cluster: { member: () => undefined, members: () => [], removed: () => [], version: '3.6.0' } as unknown as Cluster,
    transport: {
      sendSnapshot: (message: Message, source: OutgoingSnapshot) => void state.sent.push({ message, source }),
    } as unknown as PeerTransport,
    clock,
    logger: silentLogger,
    feed: {
      feed: () => state.isFed,
      begin: (id: bigint, { index }: { index: number }) => void state.fed.push(`${id} from ${index}`),
      ended: (id: bigint, isTaken: boolean) => void state.fed.push(`${id} ${isTaken}`),
    } as unknown as LogFeed,
    failed: (id) => void state.failed.push(id),
  });
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  return { clock, state, dispatch, settle };
}

const WANTED = newMessage(MessageType.MsgSnap, 7n);

describe('SnapshotDispatch', () => {
  test('labels a snapshot with the index applied when it was pinned, not when it was requested or ready', async () => {
    const { clock, state, dispatch, settle } = setUp();
    dispatch.send(WANTED);
    state.applied = 20;
    clock.advance(1);
    await settle();
    state.applied = 30;
    state.opened.resolve();
    await settle();
    expect(state.sent.map(({ message }) => [message.to, message.snapshot?.metadata?.index])).toEqual([[7n, 20]]);
    expect([state.closed, state.fed]).toEqual([0, ['7 from 20']]);
    state.sent[0]?.source.done(true);
    expect([state.closed, state.fed]).toEqual([1, ['7 from 20', '7 true']]);
  });

  test.each([
    ['the database image to a member that accepts its format', 'mine', [['7 from 15'], true]],
    ['a converted copy to a member with another database format', 'other', [['7 from 10'], undefined]],
    ['a converted copy to an etcd member', undefined, [['7 from 10'], undefined]],
  ])('sends %s', async (_, takes, expected) => {
    const { clock, state, dispatch, settle } = setUp();
    const close = vi.fn<() => void>();
    const metadata = { index: 15, term: 2, confState: undefined };
    state.image = { metadata, sizeBytes: 3, isVerified: Promise.resolve(true), pieces: async function* () {}, close };
    state.takes = takes;
    state.opened.resolve();
    dispatch.send(WANTED);
    clock.advance(1);
    await settle();
    const [sent] = state.sent;
    expect([state.fed, sent?.source.isImage || undefined]).toEqual(expected);
    sent?.source.done(true);
    expect(close).toHaveBeenCalledTimes(takes === 'mine' ? 1 : 0);
  });

  test('creates no snapshot for a follower that can catch up from the WAL', async () => {
    const { clock, state, dispatch, settle } = setUp();
    state.isFed = true;
    state.opened.resolve();
    dispatch.send(WANTED);
    clock.advance(1);
    await settle();
    expect([state.sent, state.fed, state.failed]).toEqual([[], [], []]);
  });

  test('reports a failure to Raft if the snapshot cannot be created', async () => {
    const { clock, state, dispatch, settle } = setUp();
    dispatch.send(WANTED);
    clock.advance(1);
    state.opened.reject(new Error('ENOSPC'));
    await settle();
    expect([state.sent, state.failed, state.fed]).toEqual([[], [7n], ['7 from 10', '7 false']]);
  });

  test.each([
    ['a full WAL', false],
    ['an unreadable database', false],
    ['a failed transfer', false],
    ['a completed transfer', true],
  ])(
    "after a snapshot requested by a peer ends in %s, that peer's next request is accepted at once: %s",
    async (outcome, isAccepted) => {
      const { clock, state, dispatch, settle } = setUp(outcome === 'a full WAL' ? 9 : 10);
      expect([dispatch.supply(7n), dispatch.supply(7n)]).toEqual([true, true]);
      if (outcome === 'an unreadable database') state.opened.reject(new Error('EIO'));
      else state.opened.resolve();
      await settle();
      state.sent[0]?.source.done(isAccepted);
      clock.advance(7000);
      await settle();
      expect([dispatch.supply(8n), dispatch.supply(7n), dispatch.supply(7n)]).toEqual([true, isAccepted, true]);
    },
  );

  test('stop() closes, without sending it, a snapshot that is waiting for its entries to become durable in the WAL', async () => {
    const { state, dispatch, settle } = setUp(9);
    state.opened.resolve();
    dispatch.supply(7n);
    await settle();
    expect(state.closed).toBe(0);
    dispatch.stop();
    await settle();
    expect([state.sent, state.closed]).toEqual([[], 1]);
  });

  test('starts no snapshot after a stop, and closes one that becomes ready later', async () => {
    const { clock, state, dispatch, settle } = setUp();
    dispatch.send(WANTED);
    clock.advance(1);
    await settle();
    dispatch.send(WANTED);
    dispatch.stop();
    clock.advance(1);
    state.opened.resolve();
    await settle();
    expect([state.sent, state.failed, state.closed, state.isStopped]).toEqual([[], [], 1, true]);
  });

  test.each([true, false])(
    'a retry awaits the previous verification, and sends an image if it passed: %s',
    async (hasPassed) => {
      const { clock, state, dispatch, settle } = setUp();
      const verification = Promise.withResolvers<boolean>();
      const metadata = { index: 15, term: 2, confState: undefined };
      state.image = {
        metadata,
        sizeBytes: 3,
        isVerified: verification.promise,
        pieces: async function* () {},
        close() {},
      };
      state.takes = 'mine';
      state.opened.resolve();
      for (let attempt = 0; attempt < 2; attempt++) {
        dispatch.send(WANTED);
        clock.advance(1);
        await settle();
        expect(state.sent).toHaveLength(1);
        if (attempt === 0) state.sent[0]?.source.done(false);
      }
      verification.resolve(hasPassed);
      await settle();
      expect(state.sent.map(({ source }) => source.isImage)).toEqual([true, hasPassed]);
    },
  );
});
