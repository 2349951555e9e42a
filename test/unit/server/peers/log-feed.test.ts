/** A member that has taken a snapshot is brought on from the files of the log. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Entry, Message } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { ProgressStatus } from '#core/raft/types.ts';
import type { DurableLog } from '#server/raft/durable-log.ts';
import { LogFeed } from '#server/peers/log-feed.ts';
import type { PeerTransport } from '#server/peers/peer-transport.ts';
import type { RaftNode } from '#server/raft/raft-node.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const FOLLOWER = 7n;
const MEGABYTE = new Uint8Array(1024 ** 2);

let clock: ManualClock;
let feed: LogFeed;
let sent: Message[];
/** The members that Raft was told to probe again. */
let handedBack: bigint[];
let held: number | undefined;
let progress: { match: number; state: ProgressStatus['state']; recentActive: boolean };
/** What the leader has in memory begins here. */
let firstIndex: number;
let isLeader: boolean;
let term: number;
/** The oldest entry on the disk. */
let oldest: number;
/** How many entries a message takes. */
let perMessage: number;

beforeEach(() => {
  clock = new ManualClock();
  [sent, handedBack, held, firstIndex, isLeader, term, oldest, perMessage] = [[], [], undefined, 31, true, 3, 1, 1];
  progress = { match: 10, state: 'snapshot', recentActive: true };
  const node = {
    get term() {
      return term;
    },
    commitIndex: 40,
    get isLeader() {
      return isLeader;
    },
    get firstIndex() {
      return firstIndex;
    },
    termAt: (index: number) => (index >= firstIndex - 1 ? 3 : undefined),
    status: () => ({ progress: new Map([[FOLLOWER, progress]]) }),
    reportSnapshot: (id: bigint) => {
      handedBack.push(id);
      progress.state = 'probe';
    },
  };
  const log = {
    hold: (index: number | undefined) => (held = index),
    read: (index: number) => {
      if (index + 1 < oldest) throw new Error('not there any more');
      let at = index;
      return {
        next: (through: number): Entry[] => {
          const count = Math.max(0, Math.min(through - at, perMessage));
          return Array.from({ length: count }, () => ({ index: ++at, term: 2, type: 0, data: MEGABYTE }));
        },
      };
    },
  };
  const transport = { send: (messages: readonly Message[]) => void sent.push(...messages) };
  feed = new LogFeed({
    node: node as unknown as RaftNode,
    log: log as unknown as DurableLog,
    transport: transport as unknown as PeerTransport,
    memberId: 1n,
    clock,
    logger: silentLogger,
  });
});

/** What Raft does once it has probed a member that lacks what is not in memory. */
function askAgain(): boolean {
  progress.state = 'snapshot';
  return feed.feed(FOLLOWER);
}

/** The member has taken a snapshot up to 10, and Raft has nothing that follows it. */
function beginFeed(): void {
  feed.begin(FOLLOWER, { index: 10, term: 2 });
  feed.ended(FOLLOWER, true);
  expect(feed.feed(FOLLOWER)).toBe(true);
}

async function pass(ms: number): Promise<void> {
  for (let at = 0; at < ms; at++) {
    clock.advance(1);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('a member that was sent a snapshot', () => {
  test('gets what follows it from the disk, so much at a time, until Raft can go on', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    expect([held, feed.feed(FOLLOWER)]).toEqual([10, false]);
    feed.ended(FOLLOWER, true);
    expect(feed.feed(FOLLOWER)).toBe(true);
    await pass(50);
    const message = sent[0] as Message;
    expect(message).toMatchObject({ to: FOLLOWER, from: 1n, term: 3, index: 10, logTerm: 2, commit: 40 });
    expect(sent.flatMap(({ entries }) => entries.map(({ index }) => index))).toEqual([11, 12, 13, 14, 15, 16, 17, 18]);
    while (progress.match < 30) {
      progress.match++;
      if (progress.match === 30) progress.state = 'replicate';
      await pass(10);
    }
    expect(sent.map(({ index }) => index)).toEqual(Array.from({ length: 20 }, (_, at) => 10 + at));
    await pass(2000);
    expect([sent.length, held, handedBack]).toEqual([20, 30, []]);
    // Some time later it is like any other.
    await pass(61_000);
    expect([held, feed.feed(FOLLOWER)]).toEqual([undefined, false]);
  });

  test('gets again what was lost, and in the end another snapshot', async () => {
    beginFeed();
    await pass(100);
    progress.match = 12;
    await pass(2100);
    expect([sent.length, handedBack]).toEqual([10, [FOLLOWER]]);
    for (let attempt = 1; attempt <= 5; attempt++) {
      expect(askAgain()).toBe(true);
      await pass(2100);
      expect(sent.splice(10).map(({ index }) => index)).toEqual([12, 13, 14, 15, 16, 17, 18, 19]);
    }
    expect([handedBack.length, askAgain()]).toEqual([6, false]);
  });

  test('is sent what follows its last entry, though it was sent less from here', async () => {
    perMessage = 4;
    progress.match = 12;
    beginFeed();
    await pass(20);
    expect(sent[0]).toMatchObject({ index: 12, logTerm: 2 });
    expect(sent[0]?.entries.map(({ index }) => index)).toEqual([13, 14]);
  });

  test('is sent the rest of a message of which it took nothing, having committed more than was known', async () => {
    perMessage = 4;
    beginFeed();
    await pass(20);
    progress.match = 12;
    await pass(20);
    expect(handedBack).toEqual([FOLLOWER]);
    sent = [];
    expect(askAgain()).toBe(true);
    await pass(20);
    expect(sent[0]).toMatchObject({ index: 12, logTerm: 2 });
  });

  test('gets a snapshot where it has all that the disk could add', () => {
    progress.match = 30;
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, true);
    expect(feed.feed(FOLLOWER)).toBe(false);
  });

  test('gets another one where it lacks what the snapshot had, and nothing lies between that and what is in memory', () => {
    progress.match = 0;
    feed.begin(FOLLOWER, { index: 30, term: 3 });
    feed.ended(FOLLOWER, true);
    expect(feed.feed(FOLLOWER)).toBe(false);
  });

  test.each([
    ['another snapshot has failed', () => feed.ended(FOLLOWER, false)],
    ['this member leads a new term', () => term++],
    ['it comes to have all that the disk could add', () => (progress.match = 30)],
  ])('is probed again when %s meanwhile', async (_, happen) => {
    beginFeed();
    await pass(20);
    happen();
    // Raft may ask before that is noticed.
    feed.feed(FOLLOWER);
    await pass(20);
    expect(handedBack).toEqual([FOLLOWER]);
  });

  test('is left to the snapshot that is on its way meanwhile', async () => {
    beginFeed();
    await pass(20);
    feed.begin(FOLLOWER, { index: 35, term: 3 });
    await pass(20);
    expect([handedBack, held]).toEqual([[], 35]);
  });

  test('needs another one where the files are gone, or it has not taken this one', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, false);
    expect([held, feed.feed(FOLLOWER)]).toEqual([undefined, false]);
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, true);
    oldest = 20;
    expect(feed.feed(FOLLOWER)).toBe(true);
    await pass(1);
    expect([sent, handedBack, held]).toEqual([[], [FOLLOWER], undefined]);
  });

  test('is nobody’s concern once another member leads', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, true);
    feed.feed(FOLLOWER);
    isLeader = false;
    feed.stop();
    const before = sent.length;
    await pass(5000);
    expect([sent.length, handedBack, held]).toEqual([before, [], undefined]);
  });
});
