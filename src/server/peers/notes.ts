/**
 * The codec of notes: messages between quorate members that are no part of Raft. They travel on Raft's streams as
 * MsgSnapStatus, which etcd ignores when it comes from a peer. Like any message they may be lost, so their senders
 * repeat them.
 *
 * The message's context holds the note's kind. The other fields are used as follows:
 *
 *   field        integrity note                members query   members response
 *   index        from                                          last index
 *   commit       to                                            applied index
 *   logTerm      digest                                        last term
 *   reject       not isAffirmed
 *   rejectHint                                 runId           runId
 *   entries      the attachment, if any                        one per member
 */
import { equalBytes } from '#core/base/bytes.ts';
import { utf8Decode, utf8Encode } from '#core/base/utf8.ts';
import { EntryType, MessageType, type Entry, type Message } from '#core/gen/raftpb.ts';
import { decodeMember, encodeMember, type Member } from '#core/membership/member.ts';
import { newMessage } from '#core/raft/messages.ts';
import { areBaselines, type Baseline } from '../integrity/baselines.ts';
import type { StateSummary } from '../integrity/state-summaries.ts';
import type { MemberProgress, PeerTransport } from './peer-transport.ts';

const INTEGRITY_KINDS = [
  'digest',
  'digest query',
  'digest response',
  'no digest',
  'state request',
  'state response',
  'summary query',
  'summary response',
] as const;
const KINDS = [...INTEGRITY_KINDS, 'members query', 'members response'] as const;
const CONTEXTS = new Map(KINDS.map((kind) => [kind, utf8Encode(kind)]));

/** The context of a MsgSnap that responds to a state request. It comes from any member, and must never reach Raft. */
export const REQUESTED_STATE = utf8Encode('requested state');

/** Travels as JSON in the message's only entry, which releases without baselines neither send nor read. */
interface Attachment {
  readonly baselines?: readonly Baseline[] | undefined;
  readonly summary?: StateSummary | undefined;
}

/** A note for server/integrity. */
export interface Note extends Attachment {
  readonly kind: (typeof INTEGRITY_KINDS)[number];
  /** A range of entries: those after `from` through `to`. */
  readonly from?: number;
  readonly to?: number;
  readonly digest?: number;
  /** In a note with a digest: the sender has verified its files since. In a state response: the sender will send its state. */
  readonly isAffirmed?: boolean;
}

export type ReceivedNote = Required<Omit<Note, keyof Attachment>> & Attachment & { readonly sender: bigint };

/** A note for StreamQueries. */
export type MembersNote =
  | { readonly kind: 'members query'; readonly runId: number }
  | {
      readonly kind: 'members response';
      readonly runId: number;
      /** undefined if the received list is malformed. */
      readonly members: readonly Member[] | undefined;
      readonly progress: MemberProgress;
    };

export type ReceivedMembersNote = MembersNote & { readonly sender: bigint };

export function isMembersNote(note: ReceivedNote | ReceivedMembersNote): note is ReceivedMembersNote {
  return note.kind === 'members query' || note.kind === 'members response';
}

/** Sends nothing to a peer that is not connected. */
export function sendNote(
  { transport, memberId }: { readonly transport: PeerTransport; readonly memberId: bigint },
  peer: bigint,
  note: Note,
): void {
  if (transport.activeSince(peer) !== undefined) transport.send([encodeNote(memberId, peer, note)]);
}

export function encodeNote(from: bigint, to: bigint, note: Note | MembersNote): Message {
  const context = CONTEXTS.get(note.kind) as Uint8Array;
  return { ...newMessage(MessageType.MsgSnapStatus, to), from, context, ...fieldsOf(note) };
}

/** undefined if the message is no note, or one of a later release. */
export function decodeNote(message: Message): ReceivedNote | ReceivedMembersNote | undefined {
  if (message.type !== MessageType.MsgSnapStatus) return undefined;
  const { from: sender, context, index, commit, logTerm, reject, rejectHint: runId, entries } = message;
  const kind = KINDS.find((each) => equalBytes(CONTEXTS.get(each) as Uint8Array, context));
  if (kind === undefined) return undefined;
  if (kind === 'members query') return { kind, sender, runId };
  if (kind === 'members response') {
    const progress = { logTerm, lastIndex: index, appliedIndex: commit };
    return { kind, sender, runId, members: membersIn(entries), progress };
  }
  return { kind, sender, from: index, to: commit, digest: logTerm, isAffirmed: !reject, ...attachmentIn(entries) };
}

function fieldsOf(note: Note | MembersNote): Partial<Message> {
  if (note.kind === 'members query') return { rejectHint: note.runId };
  if (note.kind === 'members response') {
    const { logTerm, lastIndex = 0, appliedIndex } = note.progress;
    const entries = (note.members ?? []).map((member) => entryWith(encodeMember(member)));
    return { rejectHint: note.runId, index: lastIndex, commit: appliedIndex, logTerm, entries };
  }
  const { from = 0, to = 0, digest = 0, isAffirmed = false, baselines, summary } = note;
  const entries = baselines === undefined ? [] : [entryWith(utf8Encode(JSON.stringify({ baselines, summary })))];
  return { index: from, commit: to, logTerm: digest, reject: !isAffirmed, entries };
}

function entryWith(data: Uint8Array): Entry {
  return { type: EntryType.EntryNormal, term: 0, index: 0, data };
}

function membersIn(entries: readonly Entry[]): Member[] | undefined {
  try {
    return entries.map(({ data }) => decodeMember(data));
  } catch {
    return undefined;
  }
}

/** A malformed attachment counts as none. */
function attachmentIn([entry]: readonly Entry[]): Attachment {
  if (entry === undefined) return {};
  try {
    const { baselines, summary } = JSON.parse(utf8Decode(entry.data) ?? '') as Attachment;
    const isValid =
      summary === undefined || (Number.isSafeInteger(summary.index) && summary.counters.every(Number.isInteger));
    return isValid && areBaselines(baselines) ? { baselines, summary } : {};
  } catch {
    return {};
  }
}
