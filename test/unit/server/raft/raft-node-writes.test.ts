/** What a follower writes to its WAL, and which responses wait for those writes. */
import { expect, test, vi } from 'vitest';
import { must } from '#core/base/assert.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { type Message, MessageType } from '#core/gen/raftpb.ts';
import type { LogDone } from '#server/raft/durable-log.ts';
import { confState } from '../../core/raft/support/member.ts';
import { entry, message } from '../../core/raft/support/small-cluster.ts';
import { NodeRig } from '../support/node-rig.ts';

const { MsgApp, MsgAppResp, MsgHeartbeat, MsgSnap, MsgVote, MsgVoteResp } = MessageType;
const VOTERS = [1n, 2n, 3n];

/** A member whose writes stay pending until the test completes them. */
class Follower extends NodeRig {
  readonly writes: { readonly done: LogDone; readonly [argument: string]: unknown }[] = [];

  constructor() {
    super(1n, VOTERS);
    vi.spyOn(this.log, 'append').mockImplementation(
      (hardState, _entries, mode, done) => void this.writes.push({ hardState, mode, done }),
    );
    vi.spyOn(this.log, 'markSnapshot').mockImplementation((mark, done) => void this.writes.push({ mark, done }));
  }

  receive(type: number, fields: Partial<Message> = {}): void {
    this.node.step(message(type, { from: 2n, term: 1, ...fields }));
    this.clock.runSoon();
  }

  completeWrite(error?: Error): void {
    must(this.writes.shift(), 'pending write').done(error);
  }
}

test('a vote is synced before it is sent', () => {
  const follower = new Follower();
  follower.receive(MsgVote);
  expect(follower.writes).toMatchObject([{ hardState: { term: 1, vote: 2n }, mode: 'sync' }]);
  expect(follower.outbox).toEqual([]);
  follower.completeWrite();
  expect(follower.outbox).toMatchObject([{ type: MsgVoteResp, reject: false }]);
});

test('a failed write is reported, and its entries are neither durable nor acknowledged', () => {
  const follower = new Follower();
  follower.receive(MsgApp, { entries: [entry(1, 1)] });
  expect(() => follower.completeWrite(new Error('EIO'))).toThrow('EIO');
  expect([follower.raft.durableIndex, follower.outbox]).toEqual([0, []]);
});

test('a repeated entry is acknowledged only once its first write is durable', () => {
  const follower = new Follower();
  for (let count = 0; count < 2; count++) follower.receive(MsgApp, { entries: [entry(1, 1)] });
  expect([follower.writes.length, follower.outbox]).toEqual([1, []]);
  follower.completeWrite();
  const accepted = { type: MsgAppResp, index: 1, reject: false };
  expect(follower.outbox).toMatchObject([accepted, accepted]);
});

test('a new commit index is written without a sync, and a failure of that write is reported', () => {
  const follower = new Follower();
  follower.receive(MsgApp, { entries: [entry(1, 1)] });
  follower.completeWrite();
  follower.receive(MsgHeartbeat, { commit: 1 });
  expect(follower.writes).toMatchObject([{ hardState: { commit: 1 }, mode: 'lazy' }]);
  expect(() => follower.completeWrite(new Error('EIO'))).toThrow('EIO');
});

test('a snapshot is marked in the WAL before it is acknowledged', async () => {
  const follower = new Follower();
  const metadata = { index: 9, term: 1, confState: confState(VOTERS) };
  const installed = follower.node.installSnapshot(
    message(MsgSnap, { from: 2n, term: 1, snapshot: { data: EMPTY, metadata } }),
  );
  expect(follower.writes).toMatchObject([{ mark: metadata }, { mode: 'sync' }]);
  follower.completeWrite();
  expect(follower.outbox).toEqual([]);
  follower.completeWrite();
  expect(follower.outbox).toMatchObject([{ type: MsgAppResp, index: 9, reject: false }]);
  expect(await installed).toBe(true);
});
