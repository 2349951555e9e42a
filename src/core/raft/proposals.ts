/** Accepts and forwards proposals (paper §5.3). Only one configuration change may be pending (dissertation §4.1). */
import { EMPTY, equalBytes } from '../base/bytes.ts';
import { WireError } from '../base/wire.ts';
import { EntryType, MessageType, type Message } from '../gen/raftpb.ts';
import {
  ConfChangeError,
  applyConfChange,
  decodeAnyConfChange,
  isConfChangeEntry,
  isLeaveJoint,
  type AnyConfChange,
} from './conf-change.ts';
import { isJoint } from './configuration.ts';
import { newMessage, REJOIN } from './messages.ts';
import type { RaftState } from './raft-state.ts';
import { NONE, type ProposalOutcome } from './types.ts';

/** The term of a proposal that its sender never repeats. Any member may relay it, and any leader may accept it. */
const ANY_TERM = 0;

export interface Payload {
  readonly type: number;
  readonly data: Uint8Array;
}

/** Accepts all of `payloads` or none. They enter the log in the current term or never. */
export function propose(state: RaftState, payloads: readonly Payload[]): ProposalOutcome {
  if (state.role !== 'leader') return forward(state, payloads, state.term);
  if (state.departing) return 'not-a-voter';
  if (state.leadTransferee !== NONE) return 'transferring';
  return state.appendAsLeader(payloads) ? 'accepted' : 'too-much-uncommitted';
}

export function proposeConfChange(state: RaftState, change: AnyConfChange, payload: Payload): ProposalOutcome {
  if (state.role !== 'leader') return forward(state, [payload], ANY_TERM);
  const rejection = checkConfChange(state, change);
  if (rejection !== undefined) return rejection;
  const outcome = propose(state, [payload]);
  if (outcome === 'accepted') state.pendingConfIndex = state.log.lastIndex;
  return outcome;
}

/** The mark lets the leader record the entry (rejoining.ts). */
export function proposeRejoinEntry(state: RaftState, data: Uint8Array): void {
  forward(state, [{ type: EntryType.EntryNormal, data }], state.term, REJOIN);
}

/** Handles a follower's MsgProp. A configuration change that cannot be accepted now is replaced by an empty entry. */
export function onForwardedProposal(state: RaftState, message: Message): void {
  if (state.role !== 'leader') {
    if (message.term === ANY_TERM) forward(state, message.entries, ANY_TERM);
    return;
  }
  if (equalBytes(message.context, REJOIN)) return onRejoinProposal(state, message);
  let pendingConfIndex = state.pendingConfIndex;
  const payloads = message.entries.map((entry, i): Payload => {
    if (entry.type === EntryType.EntryNormal) return { type: entry.type, data: entry.data };
    // The WAL's recovery would take an unknown type for damage.
    const change = isConfChangeEntry(entry) ? readConfChange(entry) : undefined;
    if (change === undefined || pendingConfIndex > state.log.applied || checkConfChange(state, change) !== undefined) {
      state.logger.info('ignored a configuration change', { from: message.from, pendingConfIndex });
      return { type: EntryType.EntryNormal, data: EMPTY };
    }
    pendingConfIndex = state.log.lastIndex + i + 1;
    return { type: entry.type, data: entry.data };
  });
  if (payloads.length === 0 || propose(state, payloads) !== 'accepted') return;
  state.pendingConfIndex = pendingConfIndex;
  const progress = state.tracker.progress.get(message.from);
  if (progress !== undefined) progress.awaited = state.log.lastIndex;
}

/** Records the first copy of the entry, because a repetition may never commit. */
function onRejoinProposal(state: RaftState, { from, entries: [entry] }: Message): void {
  const progress = state.tracker.progress.get(from);
  if (progress === undefined || entry?.type !== EntryType.EntryNormal) return;
  if (!equalBytes(progress.rejoinEntry?.data ?? EMPTY, entry.data)) progress.rejoinEntry = undefined;
  if (propose(state, [entry]) !== 'accepted') return;
  progress.rejoinEntry ??= { ...entry, term: state.term, index: state.log.lastIndex };
  progress.awaited = state.log.lastIndex;
}

/** Returns undefined for a malformed change, which no member could apply. */
function readConfChange(entry: Payload): AnyConfChange | undefined {
  try {
    return decodeAnyConfChange(entry);
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

function checkConfChange(state: RaftState, change: AnyConfChange): ProposalOutcome | undefined {
  const { configuration } = state.tracker;
  if (state.pendingConfIndex > state.log.applied) return 'conf-change-pending';
  if (isJoint(configuration) !== isLeaveJoint(change)) {
    return isJoint(configuration) ? 'conf-change-pending' : 'conf-change-invalid';
  }
  try {
    applyConfChange(configuration, change);
    return undefined;
  } catch (error) {
    if (error instanceof ConfChangeError) return 'conf-change-invalid';
    throw error;
  }
}

/** A proposal with a term must go only to that term's leader: an etcd follower panics when it relays one. */
function forward(state: RaftState, payloads: readonly Payload[], term: number, context = EMPTY): ProposalOutcome {
  if (state.leader === NONE) return 'no-leader';
  const message = newMessage(MessageType.MsgProp, state.leader);
  message.term = term;
  message.context = context;
  message.entries = payloads.map(({ type, data }) => ({ type, term: 0, index: 0, data }));
  state.send(message);
  return 'forwarded';
}
