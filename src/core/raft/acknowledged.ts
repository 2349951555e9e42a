/**
 * Detects that the leader counts on entries that this member acknowledged and no longer has.
 *
 * A heartbeat's commit index never exceeds what the receiver acknowledged to that leader in that term, and an acknowledgement
 * is sent only once the entries and the term are durable. A heartbeat therefore states what the receiver's disk must hold.
 */
import { MessageType, type Message } from '../gen/raftpb.ts';
import type { RaftLog } from './raft-log.ts';

/** What is known of this member's acknowledgements in the current term. Reset when the term changes. */
export interface Acknowledged {
  /** False if this member has certainly sent none. True for the term found on disk: an earlier process may have sent some. */
  mayHaveSent: boolean;
  /** The leader has received one for at least this index. */
  index: number;
}

export interface AcknowledgedState {
  readonly log: Pick<RaftLog, 'committed' | 'holds' | 'lastIndex' | 'lastTerm'>;
  readonly acknowledged: Acknowledged;
}

/** `message` is from the leader of the current term. */
export function expectsLostEntries({ log, acknowledged }: AcknowledgedState, message: Message): boolean {
  const { type, commit, index, logTerm } = message;
  if (type === MessageType.MsgHeartbeat) return commit > (acknowledged.mayHaveSent ? log.lastIndex : 0);
  // An older copy of the log can be long enough and still end in entries that the leader has since replaced.
  const isAcknowledged = index > log.committed && index <= acknowledged.index;
  return type === MessageType.MsgApp && isAcknowledged && !log.holds(index, logTerm);
}
