/**
 * Messages between quorate members that are no part of Raft. They travel on Raft's streams as MsgSnapStatus, which etcd and
 * earlier releases ignore when it comes from a peer. Like any message they may be lost, so their senders repeat them.
 */
import { equalBytes } from '#core/base/bytes.ts';
import { utf8Decode, utf8Encode } from '#core/base/utf8.ts';
import { EntryType, MessageType, type Message } from '#core/gen/raftpb.ts';
import { newMessage } from '#core/raft/messages.ts';
import type { Server } from '../core.ts';
import { areBaselines, type Baseline } from './baselines.ts';
import type { StateSummary } from './state-summaries.ts';

/** A note's kind is in the message's context. */
const KINDS = [
  'digest',
  'digest query',
  'digest response',
  'no digest',
  'state request',
  'state response',
  'summary query',
  'summary response',
] as const;
export type NoteKind = (typeof KINDS)[number];
const CONTEXTS = new Map(KINDS.map((kind) => [kind, utf8Encode(kind)]));

/** The context of a MsgSnap that responds to a state request. It comes from any member, and must never reach Raft. */
export const REQUESTED_STATE = utf8Encode('requested state');

/** Travels as JSON in the message's only entry, which releases without baselines neither send nor read. */
interface Attachment {
  readonly baselines?: readonly Baseline[] | undefined;
  readonly summary?: StateSummary | undefined;
}

export interface Note extends Attachment {
  readonly kind: NoteKind;
  /** A range of entries: those after `from` through `to`. */
  readonly from?: number;
  readonly to?: number;
  readonly digest?: number;
  /** In a note with a digest: the sender has verified its files since. In a state response: the sender will send its state. */
  readonly isAffirmed?: boolean;
}

export type ReceivedNote = Required<Omit<Note, keyof Attachment>> & Attachment & { readonly sender: bigint };

/** Sends nothing to a peer that is not connected. */
export function sendNote(
  { transport, memberId }: Pick<Server, 'memberId' | 'transport'>,
  peer: bigint,
  note: Note,
): void {
  if (transport.activeSince(peer) === undefined) return;
  const { kind, from = 0, to = 0, digest = 0, isAffirmed = false, baselines, summary } = note;
  const data = baselines && utf8Encode(JSON.stringify({ baselines, summary }));
  const entries = data === undefined ? [] : [{ type: EntryType.EntryNormal, term: 0, index: 0, data }];
  const context = CONTEXTS.get(kind) as Uint8Array;
  const fields = { from: memberId, context, index: from, commit: to, logTerm: digest, reject: !isAffirmed };
  transport.send([{ ...newMessage(MessageType.MsgSnapStatus, peer), ...fields, entries }]);
}

/** undefined if the message is no note, or one of a later release. */
export function noteIn({
  type,
  from,
  context,
  index,
  commit,
  logTerm,
  reject,
  entries,
}: Message): ReceivedNote | undefined {
  if (type !== MessageType.MsgSnapStatus) return undefined;
  const kind = KINDS.find((each) => equalBytes(CONTEXTS.get(each) as Uint8Array, context));
  return (
    kind && {
      kind,
      sender: from,
      from: index,
      to: commit,
      digest: logTerm,
      isAffirmed: !reject,
      ...attachmentIn(entries),
    }
  );
}

/** A malformed attachment counts as none. */
function attachmentIn([entry]: Message['entries']): Attachment {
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
