/** A follower catches up from the leader's WAL files. */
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
/** The members that Raft was asked to probe again. */
let reprobed: bigint[];
let held: number | undefined;
let progress: { match: number; state: ProgressStatus['state']; recentActive: boolean };
/** The first index of the leader's in-memory log. */
let firstIndex: number;
let isLeader: boolean;
let term: number;
/** The oldest entry on the disk. */
let oldest: number;
/** The number of entries per message. */
let perMessage: number;
let memory: { inflightBytes: number };

beforeEach(() => {
  clock = new ManualClock();
  memory = { inflightBytes: 32 * MEGABYTE.length };
  [sent, reprobed, held, firstIndex, isLeader, term, oldest, perMessage] = [[], [], undefined, 31, true, 3, 1, 1];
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
      reprobed.push(id);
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
    catchupEntries: 9,
    memory,
    node: node as unknown as RaftNode,
    log: log as unknown as DurableLog,
    transport: transport as unknown as PeerTransport,
    memberId: 1n,
    clock,
    logger: silentLogger,
  });
});

/** What Raft does after probing a follower that needs entries which are no longer in memory. */
function requestFeed(): boolean {
  progress.state = 'snapshot';
  return feed.feed(FOLLOWER);
}

/** The follower has installed a snapshot at index 10, and the following entries are not in memory. */
function beginFeed(): void {
  feed.begin(FOLLOWER, { index: 10, term: 2 });
  feed.ended(FOLLOWER, true);
  expect(feed.feed(FOLLOWER)).toBe(true);
}

async function advance(ms: number): Promise<void> {
  for (let at = 0; at < ms; at++) {
    clock.advance(1);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('a follower that was sent a snapshot', () => {
  test('gets the following entries from the WAL in limited batches, until Raft can replicate from memory', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    expect([held, feed.feed(FOLLOWER)]).toEqual([10, false]);
    feed.ended(FOLLOWER, true);
    expect(feed.feed(FOLLOWER)).toBe(true);
    await advance(50);
    const message = sent[0] as Message;
    expect(message).toMatchObject({ to: FOLLOWER, from: 1n, term: 3, index: 10, logTerm: 2, commit: 40 });
    expect(sent.flatMap(({ entries }) => entries.map(({ index }) => index))).toEqual([11, 12, 13, 14, 15, 16, 17, 18]);
    while (progress.match < 30) {
      progress.match++;
      if (progress.match === 30) progress.state = 'replicate';
      await advance(10);
    }
    expect(sent.map(({ index }) => index)).toEqual(Array.from({ length: 20 }, (_, at) => 10 + at));
    await advance(2000);
    expect([sent.length, held, reprobed]).toEqual([20, 30, []]);
    // After a while it is treated like any other follower.
    await advance(61_000);
    expect([held, feed.feed(FOLLOWER)]).toEqual([undefined, false]);
  });

  test('keeps its WAL segments while another follower is sent a later snapshot', () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.begin(FOLLOWER + 1n, { index: 35, term: 3 });
    expect(held).toBe(10);
    feed.ended(FOLLOWER, false);
    expect(held).toBe(35);
  });

  test('has no more in flight than the memory plan allows', async () => {
    memory.inflightBytes = 2 * MEGABYTE.length;
    beginFeed();
    await advance(50);
    expect(sent).toHaveLength(2);
  });

  test('can append entries that begin a new term', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 1 });
    feed.ended(FOLLOWER, true);
    feed.feed(FOLLOWER);
    await advance(5);
    expect(sent.slice(0, 2)).toMatchObject([
      { index: 10, logTerm: 1 },
      { index: 11, logTerm: 2 },
    ]);
  });

  test('gets lost entries again, and another snapshot after five failed attempts', async () => {
    beginFeed();
    await advance(100);
    progress.match = 12;
    await advance(2100);
    expect([sent.length, reprobed]).toEqual([10, [FOLLOWER]]);
    for (let attempt = 1; attempt <= 5; attempt++) {
      expect(requestFeed()).toBe(true);
      await advance(2100);
      expect(sent.splice(10).map(({ index }) => index)).toEqual([12, 13, 14, 15, 16, 17, 18, 19]);
    }
    expect([reprobed.length, requestFeed()]).toEqual([6, false]);
  });

  test('gets entries from its match index, even if that is beyond the snapshot', async () => {
    perMessage = 4;
    progress.match = 12;
    beginFeed();
    await advance(20);
    expect(sent[0]).toMatchObject({ index: 12, logTerm: 2 });
    expect(sent[0]?.entries.map(({ index }) => index)).toEqual([13, 14]);
  });

  test('is probed again, and gets the remaining entries, if its match index falls inside a sent message', async () => {
    perMessage = 4;
    beginFeed();
    await advance(20);
    progress.match = 12;
    await advance(20);
    expect(reprobed).toEqual([FOLLOWER]);
    sent = [];
    expect(requestFeed()).toBe(true);
    await advance(20);
    expect(sent[0]).toMatchObject({ index: 12, logTerm: 2 });
  });

  test('is not fed from the WAL if it already has every entry before the in-memory log', () => {
    progress.match = 30;
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, true);
    expect(feed.feed(FOLLOWER)).toBe(false);
  });

  test('needs another snapshot if it lacks the first one and the WAL has nothing to add', () => {
    progress.match = 0;
    feed.begin(FOLLOWER, { index: 30, term: 3 });
    feed.ended(FOLLOWER, true);
    expect(feed.feed(FOLLOWER)).toBe(false);
  });

  test.each([
    ['another snapshot has failed', () => feed.ended(FOLLOWER, false)],
    ['this member leads a new term', () => term++],
    ['it obtains every entry before the in-memory log', () => (progress.match = 30)],
  ])('is probed again when %s meanwhile', async (_, happen) => {
    beginFeed();
    await advance(20);
    happen();
    // Raft may call feed() before the change is noticed.
    feed.feed(FOLLOWER);
    await advance(20);
    expect(reprobed).toEqual([FOLLOWER]);
  });

  test('is no longer fed from the WAL once a newer snapshot is being sent', async () => {
    beginFeed();
    await advance(20);
    feed.begin(FOLLOWER, { index: 35, term: 3 });
    await advance(20);
    expect([reprobed, held]).toEqual([[], 35]);
  });

  test('needs another snapshot if the transfer failed or the WAL files are gone', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, false);
    expect([held, feed.feed(FOLLOWER)]).toEqual([undefined, false]);
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, true);
    oldest = 20;
    expect(feed.feed(FOLLOWER)).toBe(true);
    await advance(1);
    expect([sent, reprobed, held]).toEqual([[], [FOLLOWER], undefined]);
  });

  test('is no longer fed once the sender loses leadership', async () => {
    feed.begin(FOLLOWER, { index: 10, term: 2 });
    feed.ended(FOLLOWER, true);
    feed.feed(FOLLOWER);
    isLeader = false;
    feed.stop();
    const before = sent.length;
    await advance(5000);
    expect([sent.length, reprobed, held]).toEqual([before, [], undefined]);
  });
});

describe('a follower that lags by a few large entries', () => {
  beforeEach(() => {
    [progress.match, firstIndex] = [31, 35];
  });

  test('gets them from the WAL, without a snapshot', async () => {
    expect(requestFeed()).toBe(true);
    await advance(20);
    expect(sent[0]).toMatchObject({ index: 31, logTerm: 2 });
    expect(sent.flatMap(({ entries }) => entries.map(({ index }) => index))).toEqual([32, 33, 34]);
  });

  test('needs a snapshot beyond the catch-up entries', () => {
    progress.match = 30;
    expect([requestFeed(), held]).toEqual([false, undefined]);
  });

  test.each([
    ['the WAL files are gone', 33, 31],
    ['it loses its log while the leader scans the WAL', 1, 0],
  ])('needs a snapshot if %s', async (_, oldestIndex, match) => {
    [oldest, perMessage] = [oldestIndex, 0];
    expect(requestFeed()).toBe(true);
    [progress.match, perMessage] = [match, 1];
    await advance(20);
    expect([sent, reprobed, requestFeed(), held]).toEqual([[], [FOLLOWER], false, undefined]);
  });
});
