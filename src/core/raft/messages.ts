/** Building messages: every message has all fields, so that all share one object layout. */
import { EMPTY, equalBytes } from '../base/bytes.ts';
import { utf8Encode } from '../base/utf8.ts';
import { MessageType, type Entry, type Message } from '../gen/raftpb.ts';

const NO_ENTRIES: Entry[] = [];
const NO_RESPONSES: Message[] = [];

/** The context of a vote refusal by a member that has lost its log. etcd members ignore it. */
export const ABSTENTION = utf8Encode('Abstention');

/** The context of the MsgProp that carries a rejoin entry. etcd members ignore it. */
export const REJOIN = utf8Encode('Rejoin');

export function isAbstention({ reject, context }: Message): boolean {
  return reject && equalBytes(context, ABSTENTION);
}

/** A message of `type` to `to`; the other fields are zero until set. The sender fills in from and term. */
export function newMessage(type: number, to: bigint): Message {
  return {
    type,
    to,
    from: 0n,
    term: 0,
    logTerm: 0,
    index: 0,
    entries: NO_ENTRIES,
    commit: 0,
    snapshot: undefined,
    reject: false,
    rejectHint: 0,
    context: EMPTY,
    vote: 0n,
    responses: NO_RESPONSES,
  };
}

/** Whether the type is internal to a member, such as a tick or a transport report. Never accepted from the network. */
export function isLocalMessage(type: number): boolean {
  switch (type) {
    case MessageType.MsgHup:
    case MessageType.MsgBeat:
    case MessageType.MsgUnreachable:
    case MessageType.MsgSnapStatus:
    case MessageType.MsgCheckQuorum:
    case MessageType.MsgStorageAppend:
    case MessageType.MsgStorageAppendResp:
    case MessageType.MsgStorageApply:
    case MessageType.MsgStorageApplyResp:
    case MessageType.MsgForgetLeader:
      return true;
    default:
      return false;
  }
}

/** Whether only a leader sends this type. */
export function isFromLeader(type: number): boolean {
  return type === MessageType.MsgApp || type === MessageType.MsgHeartbeat || type === MessageType.MsgSnap;
}

/** Whether the type is a response. Responses count only if the sender is in the configuration. */
export function isPeerResponse(type: number): boolean {
  switch (type) {
    case MessageType.MsgAppResp:
    case MessageType.MsgVoteResp:
    case MessageType.MsgPreVoteResp:
    case MessageType.MsgHeartbeatResp:
      return true;
    default:
      return false;
  }
}

/** Whether the type is a request that followers forward to the leader. These need no term. */
export function isForwardedRequest(type: number): boolean {
  return type === MessageType.MsgProp || type === MessageType.MsgReadIndex;
}
