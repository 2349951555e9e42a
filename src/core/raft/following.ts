/** A follower's side: entries, heartbeats and snapshots from the leader (paper §5.3, §7). */
import { MessageType, type Message, type Snapshot } from '../gen/raftpb.ts';
import { isAnnouncement, onAnnouncement } from './announcements.ts';
import { configurationFrom, members } from './configuration.ts';
import { newMessage } from './messages.ts';
import type { RaftState } from './raft-state.ts';

export function onAppend(state: RaftState, message: Message): void {
  const { log } = state;
  const { index, logTerm, entries } = message;
  // Committed entries already match the leader's log, so there is nothing to check or append up to the commit index.
  if (index < log.committed) return accept(state, message, log.committed);
  const last = log.merge({ index, term: logTerm }, entries);
  if (last === undefined) return reject(state, message);
  log.commitTo(Math.min(message.commit, last));
  accept(state, message, last);
}

function accept(state: RaftState, { from, commit, snapshot }: Message, index: number): void {
  const response = newMessage(MessageType.MsgAppResp, from);
  response.index = index;
  if (state.isPassive) {
    response.index = Math.min(index, Math.max(commit, snapshot?.metadata?.index ?? 0));
    // For the other of two voters (two-voters.ts). Other leaders read this field only in a rejection.
    response.rejectHint = index;
  }
  state.acknowledged.mayHaveSent = true;
  state.send(response);
}

/**
 * Rejects an append, with a hint at the last index where the logs may match. The leader's entry at `message.index` has
 * term `logTerm`, so up to that index no local entry with a later term can be in the leader's log.
 */
function reject(state: RaftState, message: Message): void {
  const hint = state.log.highestNotAbove(Math.min(message.index, state.log.lastIndex), message.logTerm);
  const response = newMessage(MessageType.MsgAppResp, message.from);
  response.index = message.index;
  response.reject = true;
  response.rejectHint = hint.index;
  response.logTerm = hint.term ?? 0;
  state.send(response);
}

export function onHeartbeat(state: RaftState, message: Message): void {
  const { log, acknowledged } = state;
  acknowledged.index = Math.max(acknowledged.index, message.commit);
  // A heartbeat names no term for its index, and a log that was rolled back may hold another entry there. A log that ends in
  // the leader's term matches the leader's. Any other log is behind, and learns the commit index with the next entries.
  if (log.lastTerm === state.term) log.commitTo(message.commit);
  if (isAnnouncement(message)) return onAnnouncement(state, message);
  const response = newMessage(MessageType.MsgHeartbeatResp, message.from);
  // The echo declares support for announcements. etcd members and releases up to 0.7.0 neither set nor read this field.
  response.rejectHint = message.rejectHint;
  // The context would confirm the leader's reads. etcd members ignore `reject` here.
  if (state.isPassive) response.reject = true;
  else response.context = message.context;
  state.send(response);
}

export function onSnapshot(state: RaftState, message: Message): void {
  const { log } = state;
  const restored = message.snapshot !== undefined && restore(state, message.snapshot);
  accept(state, message, restored ? log.lastIndex : log.committed);
}

/** Returns false if the log already covers the snapshot, or if the snapshot's configuration lacks this member. */
function restore(state: RaftState, snapshot: Snapshot): boolean {
  const { log } = state;
  const { metadata } = snapshot;
  if (metadata?.confState === undefined || metadata.index <= log.committed) return false;
  const position = { index: metadata.index, term: metadata.term };
  const configuration = configurationFrom(metadata.confState);
  if (!members(configuration).has(state.id)) {
    state.logger.warn('ignored a snapshot whose configuration lacks this member', position);
    return false;
  }
  if (log.holds(position.index, position.term)) {
    // The log already holds these entries. Only the commit index was behind.
    log.commitTo(position.index);
    return false;
  }
  state.logger.info('restoring a snapshot', { ...position, lastIndex: log.lastIndex, committed: log.committed });
  log.restore(position);
  state.unofferedSnapshot = snapshot;
  state.awaitedConfigurations.push({ index: position.index, configuration });
  return true;
}

/**
 * The state machine has installed the snapshot at `index`. The snapshot's configuration takes effect only now, because
 * entries from before the snapshot may have been applied up to this point.
 */
export function onSnapshotInstalled(state: RaftState, index: number): void {
  state.log.snapshotInstalled(index);
  const installed = state.awaitedConfigurations.findLast((awaited) => awaited.index <= index);
  if (installed === undefined) return;
  state.tracker.setConfiguration(installed.configuration, state.log.lastIndex);
  state.awaitedConfigurations = state.awaitedConfigurations.filter((awaited) => awaited.index > index);
}
