/** Linearizable reads without a log entry (dissertation §6.4). */
import { EntryType, MessageType, type Message } from '../gen/raftpb.ts';
import { commitBound } from './announcements.ts';
import { isSoleVoter } from './configuration.ts';
import { newMessage } from './messages.ts';
import type { PendingRead } from './read-only.ts';
import type { RaftState } from './raft-state.ts';
import { NONE } from './types.ts';

/** Starts a read for `from`. False if it is dropped: no leader is known, this member is rejoining, or too many reads wait. */
export function requestRead(state: RaftState, from: bigint, context: Uint8Array): boolean {
  if (state.role === 'leader') return readAsLeader(state, from, context);
  // The leader would count the request towards its quorum: see confirm().
  if (state.leader === NONE || state.isPassive) return false;
  const message = newMessage(MessageType.MsgReadIndex, state.leader);
  message.from = from;
  message.entries = [{ type: EntryType.EntryNormal, term: 0, index: 0, data: context }];
  state.send(message);
  return true;
}

function readAsLeader(state: RaftState, from: bigint, context: Uint8Array): boolean {
  if (state.readOnly.size + state.earlyReads.length >= state.limits.pendingReadsMax) return false;
  const read: PendingRead = { from, context, index: commitBound(state) };
  // Until the leader commits in its own term, its commit index may be behind what an earlier leader acknowledged.
  if (!state.committedInTerm) state.earlyReads.push(read);
  else confirm(state, read);
  return true;
}

/** The read index if this member is the leader and sole voter and has committed in its term; otherwise undefined. */
export function readIndexAlone(state: RaftState): number | undefined {
  const alone = state.role === 'leader' && isSoleVoter(state.tracker.configuration, state.id);
  return alone && state.committedInTerm ? commitBound(state) : undefined;
}

/** Resumes the reads that were waiting for the first commit of this term. */
export function serveEarlyReads(state: RaftState): void {
  if (state.earlyReads.length === 0 || !state.committedInTerm) return;
  const reads = state.earlyReads;
  state.earlyReads = [];
  for (const { from, context } of reads) confirm(state, { from, context, index: commitBound(state) });
}

/**
 * A follower's ReadIndex request counts as its heartbeat response. When the follower sent the request, it followed this
 * leader or an earlier one, so it had neither voted nor acknowledged entries in a later term. If this leader and that
 * follower are a quorum, no later leader had committed anything when the read began, and no heartbeat round is needed.
 */
function confirm(state: RaftState, read: PendingRead): void {
  if (state.tracker.isQuorum(state.id, read.from)) respond(state, read);
  else state.readOnly.add(read);
}

export function startRound(state: RaftState): void {
  state.readOnly.begin(state.id);
  serveConfirmedReads(state);
}

export function onReadRoundResponse(state: RaftState, message: Message): void {
  if (message.context.length === 0) return;
  state.readOnly.acknowledge(message.from, message.context);
  serveConfirmedReads(state);
}

/** Also called after a configuration change, because a smaller quorum may already have acknowledged the round. */
export function serveConfirmedReads(state: RaftState): void {
  if (state.readOnly.size === 0) return;
  const round = state.tracker.quorumIndex((id) => state.readOnly.acknowledgedRound(id));
  for (const read of state.readOnly.take(round)) respond(state, read);
}

function respond(state: RaftState, { from, context, index }: PendingRead): void {
  if (from === state.id || from === NONE) {
    state.readStates.push({ index, context });
    return;
  }
  const message = newMessage(MessageType.MsgReadIndexResp, from);
  message.index = index;
  message.entries = [{ type: EntryType.EntryNormal, term: 0, index: 0, data: context }];
  state.send(message);
}

/** Handles the leader's response to a read that this member forwarded. */
export function onReadResponse(state: RaftState, message: Message): void {
  const entry = message.entries[0];
  if (entry === undefined || message.entries.length !== 1) {
    state.logger.warn('malformed read index response', { from: message.from, entries: message.entries.length });
    return;
  }
  state.readStates.push({ index: message.index, context: entry.data });
}
