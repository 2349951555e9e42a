/**
 * GET /members over Raft's streams, for the data-loss check of an initial member whose own connections fail while its
 * peers can reach it. The messages are of type MsgSnapStatus, which etcd and earlier releases ignore.
 */
import { equalBytes } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { EntryType, MessageType, type Message } from '#core/gen/raftpb.ts';
import { decodeMember, encodeMember } from '#core/membership/member.ts';
import { newMessage } from '#core/raft/messages.ts';
import type { KnownMembers } from './known-members.ts';
import type { PeerHandler, PeerTransport } from './peer-transport.ts';

const QUERY = utf8Encode('members query');
const RESPONSE = utf8Encode('members response');

export interface StreamQueriesDeps {
  readonly memberId: bigint;
  /** Differs between the runs of a member. Responses repeat it, because one to an earlier run proves nothing. */
  readonly runId: number;
  readonly transport: Pick<PeerTransport, 'send'>;
}

export class StreamQueries {
  readonly #deps: StreamQueriesDeps;
  /** Has an entry for each peer of the last poll(). */
  readonly #responses = new Map<bigint, KnownMembers | undefined>();

  constructor(deps: StreamQueriesDeps) {
    this.#deps = deps;
  }

  /** Queries the peers, and returns their responses that have arrived since the previous call. */
  poll(ids: readonly bigint[]): Map<bigint, KnownMembers> {
    const arrived = new Map<bigint, KnownMembers>();
    for (const [id, response] of this.#responses) if (response && ids.includes(id)) arrived.set(id, response);
    this.#responses.clear();
    for (const id of ids) {
      this.#responses.set(id, undefined);
      this.#send(id, { context: QUERY, rejectHint: this.#deps.runId });
    }
    return arrived;
  }

  /** Returns false if the message is neither a query nor a response. */
  receive(message: Message, own: Pick<PeerHandler, 'members' | 'progress'>): boolean {
    const { type, from, context, rejectHint } = message;
    if (type !== MessageType.MsgSnapStatus) return false;
    if (equalBytes(context, QUERY)) {
      const { logTerm, lastIndex = 0, appliedIndex } = own.progress();
      const entries = own
        .members()
        .map((member) => ({ type: EntryType.EntryNormal, term: 0, index: 0, data: encodeMember(member) }));
      this.#send(from, { context: RESPONSE, rejectHint, entries, logTerm, index: lastIndex, commit: appliedIndex });
      return true;
    }
    if (!equalBytes(context, RESPONSE)) return false;
    if (rejectHint === this.#deps.runId && this.#responses.has(from)) this.#responses.set(from, responseIn(message));
    return true;
  }

  #send(to: bigint, fields: Partial<Message>): void {
    const { memberId, transport } = this.#deps;
    transport.send([{ ...newMessage(MessageType.MsgSnapStatus, to), from: memberId, ...fields }]);
  }
}

/** A malformed response counts as none. */
function responseIn({ entries, logTerm, index, commit }: Message): KnownMembers | undefined {
  try {
    const members = entries.map(({ data }) => decodeMember(data));
    return { members, progress: { logTerm, lastIndex: index, appliedIndex: commit } };
  } catch {
    return undefined;
  }
}
