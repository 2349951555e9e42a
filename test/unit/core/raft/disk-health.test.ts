import { expect, test } from 'vitest';
import { MessageType } from '#core/gen/raftpb.ts';
import { SmallCluster, entry, message } from './support/small-cluster.ts';

const { MsgHeartbeat, MsgProp, MsgTimeoutNow } = MessageType;

test.each([
  ['healthy', 'candidate'],
  ['slow', 'candidate'],
  ['stalled', 'follower'],
] as const)('after an election timeout, a member with a %s disk is a %s', (health, role) => {
  const { raft } = new SmallCluster(3, { electionTicks: 10 }).member(1);
  raft.setDiskHealth(health);
  for (let i = 0; i < 20; i++) raft.tick();
  expect(raft.role).toBe(role);
});

test.each([
  ['healthy', 'candidate'],
  ['slow', 'follower'],
  ['stalled', 'follower'],
] as const)('after it receives MsgTimeoutNow, a follower with a %s disk is a %s', (health, role) => {
  const cluster = new SmallCluster(3);
  cluster.elect(1);
  const { raft } = cluster.member(2);
  raft.setDiskHealth(health);
  raft.step(message(MsgTimeoutNow, { from: 1n, term: 1 }));
  expect(raft.role).toBe(role);
});

test.each([
  { health: 'stalled', elections: [2, 1], sentAtOnce: 1 },
  { health: 'stalled', elections: [1], sentAtOnce: 0 },
  { health: 'healthy', elections: [2, 1], sentAtOnce: 0 },
] as const)(
  'a former leader forwards a proposal before its new term is durable only if its disk has stalled and its durable log has an entry after term 1: %o',
  ({ health, elections, sentAtOnce }) => {
    const cluster = new SmallCluster(3);
    for (const id of elections) cluster.elect(id);
    const { raft } = cluster.member(1);
    raft.setDiskHealth(health);
    raft.step(message(MsgHeartbeat, { from: 2n, term: 3 }));
    raft.step(message(MsgProp, { from: 3n, term: 0, entries: [entry(0, 0, 'put')] }));
    expect(raft.ready().messages.filter(({ type }) => type === MsgProp)).toHaveLength(sentAtOnce);
  },
);
