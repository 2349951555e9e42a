/**
 * Lets a follower commit one round trip before the leader could tell it (docs/internals/raft.md, "Follower commits").
 *
 * Where the leader and one follower are a quorum, the leader announces how far its own log is durable. An announced entry
 * of its term that the follower has synced is therefore on a quorum, exactly as if the leader had counted the follower's
 * acknowledgement.
 *
 * Invariant: no member commits beyond commitBound() of the current leader. Reads wait for that index, not for the
 * leader's commit index.
 */
import { MessageType, type Message } from '../gen/raftpb.ts';
import { newMessage } from './messages.ts';
import type { RaftState } from './raft-state.ts';

/** An announcement is a heartbeat with an index, because the codec of appends drops any further field. It gets no response. */
export function isAnnouncement({ type, index }: Message): boolean {
  return type === MessageType.MsgHeartbeat && index > 0;
}

/** On a leader: the highest index that any member may have committed. Entries beyond its own commit index may never commit. */
export function commitBound({ log, announced }: RaftState): number {
  return Math.max(log.committed, announced);
}

/** Announces the leader's durable index, if that is new and safe. Returns whether it did. */
export function announce(state: RaftState): boolean {
  const { log, tracker } = state;
  if (log.durable <= commitBound(state) || !state.committedInTerm) return false;
  // Entries after a membership change need a quorum of the new voters (two-voters.ts).
  if (state.pendingConfIndex > log.applied) return false;
  for (const [id, progress] of tracker.progress) {
    if (id === state.id || progress.state !== 'replicate' || !tracker.isQuorum(state.id, id)) continue;
    const message = newMessage(MessageType.MsgHeartbeat, id);
    message.commit = Math.min(progress.match, log.committed);
    message.index = state.announced = log.durable;
    state.send(message);
  }
  return state.announced === log.durable;
}

/** The announcement may overtake its entries, so the follower keeps it for the rest of the term. */
export function onAnnouncement(state: RaftState, { index }: Message): void {
  state.announced = Math.max(state.announced, index);
  commitAnnounced(state);
}

/** Commits what both this follower and its leader have synced. */
export function commitAnnounced(state: RaftState): void {
  // A rejoining member counts in no quorum: it may have forgotten a later leader.
  if (state.isPassive) return;
  const index = Math.min(state.announced, state.log.durable);
  // Only an entry of this term is certainly the leader's, and commits by being on a quorum (paper §5.4.2).
  if (state.log.holds(index, state.term)) state.log.commitTo(index);
}
